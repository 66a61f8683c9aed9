summary: Check that a directory holds only one service's data, and that root is not using it.
parameters:
  path: { type: text, description: The directory. }
steps:
  - name: data
    type: inspect
    source: files
    path: ${with.path}
    follow: true
    where: >-
      item.type == 'directory' && item.real_path.matches('^/[^/]+/[^/]') &&
      !item.real_path.matches('^/(etc|home|run|usr)/|^/var/(lib|log|cache|spool|opt|tmp|www|backups)$')
    select: item.real_path
    expect: result.count == 1
    fail_action: escalate
    reason: A directory of the system is not given to one service.
  - name: holds_no_program_of_root
    type: inspect
    source: files
    path: ${checks.data.items}
    depth: 24
    where: item.type == 'file' && item.uid == 0 && item.permissions.contains('x')
    select: item.path
    first: 5
    expect: result.count == 0
    timeout: 2m
    fail_action: escalate
    reason: The service could alter a program that root runs.
  - name: holds_no_recovered_file
    type: inspect
    source: files
    path: ${checks.data.items[0]}/lost+found/*
    select: item.path
    first: 5
    expect: result.count == 0
    fail_action: escalate
    reason: What fsck recovered may belong to anyone.
  - name: root_has_no_file_open
    type: inspect
    source: open_files
    where: item.uid == 0 && item.path.startsWith(checks.data.items[0] + '/')
    first: 5
    expect: result.count == 0
    fail_action: escalate
    reason: A restore may still be running.
