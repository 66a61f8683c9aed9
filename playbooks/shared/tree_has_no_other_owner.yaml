summary: Every file below a directory belongs to one user, to root or to a deleted account.
parameters:
  path: { type: text, description: The directory. }
  user: { type: text, description: The user. }
  depth: { type: integer, default: 24, description: The levels to examine. }
steps:
  - name: tree_has_no_other_owner
    type: inspect
    source: files
    path: ${with.path}
    depth: ${with.depth}
    where: "!(item.owner in [with.user, 'root', string(item.uid)])"
    select: item.path
    first: 5
    expect: result.count == 0
    timeout: 2m
    fail_action: escalate
    reason: A directory that several users share needs a group, not another owner.
