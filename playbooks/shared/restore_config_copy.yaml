summary: Replace a configuration file with a copy, and test the result. The replaced file is kept beside it.
parameters:
  file: { type: text, description: The configuration file. Its owner and mode do not change. }
  copy: { type: text, description: The copy to restore. }
steps:
  - name: rejected_file
    type: inspect
    source: files
    path: ${with.file}
    where: item.type == 'file'
    expect: result.count == 1
  - { name: keep_rejected_file, type: file, operation: move_aside, path: "${with.file}" }
  - name: restore_copy
    type: file
    operation: copy
    source: ${with.copy}
    path: ${with.file}
    owner: ${steps.rejected_file.items[0].owner}:${steps.rejected_file.items[0].group}
    mode: ${steps.rejected_file.items[0].mode}
  - { name: config_is_valid, type: service, operation: test_config }
