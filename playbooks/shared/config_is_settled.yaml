summary: Wait until configuration files have stopped changing, and check that only root can change them.
parameters:
  paths: { type: text_list, description: The files and directories. A directory includes its entries. }
steps:
  - name: config_is_settled
    type: inspect
    source: files
    path: ${with.paths}
    depth: 1
    where: item.age_seconds < 5
    select: item.path
    expect: result.count == 0
    fail_action: wait
    max_wait: 30s
    reason: A deployment or an operator may still be writing them.
  - name: only_root_can_write
    type: inspect
    source: files
    path: ${with.paths}
    depth: 1
    where: item.uid != 0 || item.type != 'link' && !item.permissions.matches('^....-..-.$')
    select: item.path
    expect: result.count == 0
    fail_action: escalate
