summary: Check that a directory is missing and that its parent is intact.
parameters:
  path: { type: text, description: The directory. }
  may_be_only_entry: { type: boolean, default: false, description: Whether to accept an empty parent. }
steps:
  - name: path_is_plain
    type: condition
    condition: with.path.matches('^(/[\\w@-][\\w.@-]*){2,}$')
    fail_action: escalate
  - name: directory_is_missing
    type: inspect
    source: files
    path: ["${[with.path]}"]
    expect: result.count == 0
    fail_action: escalate
    reason: A dangling link may lead to a disk that is only detached.
  - name: parent_is_intact
    type: inspect
    source: files
    path: ["${[with.path.dirname()]}"]
    follow: true
    where: item.type == 'directory' && (with.may_be_only_entry || size(item.entries) > 0)
    select: "{'owner': item.owner, 'group': item.group, 'mode': item.mode}"
    expect: result.count == 1
    fail_action: escalate
    reason: If the parent is missing or empty, more than this directory is gone, or a file system is not mounted.
