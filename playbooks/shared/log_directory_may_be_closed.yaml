summary: Only the owner of a log directory needs to write to it.
parameters:
  path: { type: text, description: The directory. }
steps:
  - name: log_directory
    type: inspect
    source: files
    path: ["${[with.path]}"]
    where: item.type == 'directory' && !item.mode.matches('^[1357]')
    select: >-
      {'uid': item.uid, 'owner': item.owner, 'gid': string(item.gid), 'is_public': item.permissions.matches('w.$')}
    expect: result.count == 1
    fail_action: escalate
  - name: group_members
    type: inspect
    source: lines
    path: [/etc/group, /etc/passwd]
    where: >-
      item.text.capture(item.path == '/etc/group' ? '^(?:[^:]*:){2}(\\d+)' : '^(?:[^:]*:){3}(\\d+)') ==
      checks.log_directory.items[0].gid
    select: "item.text.capture(item.path == '/etc/group' ? '[^:]*$' : '^[^:]*')"
    expect: >-
      checks.log_directory.items[0].is_public ||
      result.count > 0 && result.items.all(user, user in ['', checks.log_directory.items[0].owner])
    fail_action: escalate
    reason: The group's other members may need the directory. logrotate then needs the `su` directive.
  - name: no_other_user_has_files
    type: inspect
    source: files
    path: ["${[with.path]}"]
    depth: 1
    where: "!(item.uid in [0, checks.log_directory.items[0].uid])"
    select: item.path
    expect: result.count == 0
    fail_action: escalate
    reason: That user could no longer create logs.
