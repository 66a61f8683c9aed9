summary: Every file system that /etc/fstab lists at or above a path is mounted.
parameters:
  path: { type: text, description: The path. It need not exist. }
steps:
  - name: expected_mounts
    type: inspect
    source: lines
    path: /etc/fstab
    pattern: '^\s*[^#\s]\S*\s+(/\S*[^/\s])/?\s'
    where: (with.path + '/').startsWith(item.groups[0] + '/')
    select: item.groups[0]
    fail_action: escalate
  - name: path_is_mounted
    type: inspect
    source: lines
    path: /proc/1/mounts
    where: item.text.words()[1] in checks.expected_mounts.items
    select: item.text.words()[1]
    expect: checks.expected_mounts.items.all(mount, mount in result.items)
    fail_action: escalate
    reason: The path will return with its file system. New files would fill the disk below the mount point.
