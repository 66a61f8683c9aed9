metadata:
  name: tmp_mode_repair
  version: "2.0.0"
  summary: Restore the standard modes of /tmp, /var/tmp, /dev/shm and the main system directories.
  description: >
    Programs that do not run as root can't make temporary files any more, or can't read their own files: "Permission
    denied: '/tmp/upload-x1'", "[Errno 13] Permission denied", "mktemp: failed to create file via template", a health
    check answers with HTTP status 500, although the disk has room and is writable. An archive that was unpacked over /
    took the mode of /tmp or of / itself with it. Opens /tmp, /var/tmp and /dev/shm to everybody again, and lets
    everybody pass through /, /etc, /usr and /var, as on every host; nothing is deleted and nothing is restarted.
  tags: [permissions, tmp, temporary, mode, chmod]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [read-only file system, no space left on device]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "permission denied.*/(var/tmp|tmp|dev/shm)\\b"
      - "/(var/tmp|tmp|dev/shm)\\b.*permission denied"
      - "(errno|errcode|error number):? 13\\b"
      - "\\[errno 13?\\b.*permission denied"
      - "mktemp: failed to create"
  max_route: execute
  scope: host
  max_duration: 3m
  references:
    - https://refspecs.linuxfoundation.org/FHS_3.0/fhs/ch03s18.html
    - https://man7.org/linux/man-pages/man7/inode.7.html

parameters:
  closed: { obsolete: true }

diagnose:
  - name: directory_is_closed
    type: inspect
    measures: true
    source: files
    path: [/, "/{etc,run,tmp,usr,var}", "/usr/{bin,lib,local,share}", "/var/{lib,tmp}", /dev/shm]
    where: >-
      item.type == 'directory' && (item.name in ['tmp', 'shm'] ? item.mode != '1777' : item.mode.matches('[0246]$'))
    select: item.path
    expect: result.count > 0

pre_execution_checks:
  - use: severity_warrants_action
  - name: temporary
    type: inspect
    source: files
    path: [/tmp, /var/tmp, /dev/shm]
    where: item.type == 'directory' && item.mode != '1777'
  - name: system
    type: inspect
    source: files
    path: [/, "/{etc,run,usr,var}", "/usr/{bin,lib,local,share}", /var/lib]
    where: item.type == 'directory' && item.mode.matches('[0246]$')
    expect: result.count + checks.temporary.count > 0
  - name: closed
    type: value
    values:
      temporary: checks.temporary.items.map(d, d.path)
      system: checks.system.items.map(d, d.path)
      temporary_modes: checks.temporary.items.map(d, d.mode).distinct()
      system_modes: checks.system.items.map(d, d.mode).distinct()
      not_of_root: (checks.temporary.items + checks.system.items).filter(d, d.uid != 0)
      owners: result.not_of_root.map(d, string(d.uid)).distinct()
    expect: size(result.temporary_modes) <= 1 && size(result.system_modes) <= 1 && size(result.owners) <= 1
    fail_action: escalate
    reason: Different modes or owners suggest separate changes, which the rollback could not restore.

# The `file` step refuses system directories.
steps:
  - name: restore_owner
    type: command
    when: size(checks.closed.owners) > 0
    argv: [chown, --no-dereference, root, "${checks.closed.not_of_root.map(d, d.path)}"]
    reason: The owner of a directory can delete everyone's files in it.
  - name: open_temporary
    type: command
    when: checks.temporary.count > 0
    argv: [chmod, "1777", "${checks.closed.temporary}"]
  - name: open_system
    type: command
    when: checks.system.count > 0
    argv: [chmod, "go+rx,go-w", "${checks.closed.system}"]

verification:
  - name: directories_are_open
    type: inspect
    source: files
    path: ${checks.closed.temporary + checks.closed.system}
    where: "item.name in ['tmp', 'shm'] ? item.mode != '1777' : item.mode.matches('[0246]$')"
    expect: result.count == 0
    hold: 2s
  - { use: service_is_healthy, when: has(service.health_url) }

rollback:
  - name: close_system
    type: command
    undoes: open_system
    argv: [chmod, "${checks.closed.system_modes}", "${checks.closed.system}"]
  - name: close_temporary
    type: command
    undoes: open_temporary
    argv: [chmod, "${checks.closed.temporary_modes}", "${checks.closed.temporary}"]
  - name: return_to_previous_owner
    type: command
    undoes: restore_owner
    argv: [chown, --no-dereference, "${checks.closed.owners}", "${checks.closed.not_of_root.map(d, d.path)}"]
