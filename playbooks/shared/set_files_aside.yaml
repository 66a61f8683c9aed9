summary: Move stray files out of a directory that a server reads, test its configuration, and start it.
parameters:
  directory: { type: text, description: The directory. The files go to a new one beside it. }
  files: { type: text_list, description: Their paths. }
steps:
  - name: create_directory
    type: command
    argv: [mkdir, --parents, --mode=0700, --, "${with.directory}.${incident.id}"]
  - name: move_files
    type: command
    argv: [mv, --no-clobber, "--target-directory=${with.directory}.${incident.id}", --, "${with.files}"]
  - { name: config_is_valid, type: service, operation: test_config }
  - { name: start, type: service, operation: restart, timeout: 60s }
