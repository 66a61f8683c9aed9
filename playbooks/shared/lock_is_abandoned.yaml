summary: "Check that no process can hold a lock: a PID file, a directory with one, or an old, empty lock."
parameters:
  path: { type: text, description: The lock. }
  may_be_empty: { type: boolean, default: false, description: Whether to accept an empty lock that is an hour old. }
steps:
  - name: lock_entries
    type: inspect
    source: files
    path: ["${[with.path]}"]
    depth: 1
    select: "{'path': item.path, 'type': item.type, 'age': item.age_seconds, 'is_open': item.is_open}"
    expect: result.count in [1, 2] && result.items.all(e, e.type in ['file', 'directory'] && !e.is_open)
    fail_action: escalate
    reason: The lock is missing or open, or it is a directory that may hold the job's work.
  - name: lock_content
    type: inspect
    source: lines
    path: ["${checks.lock_entries.items.filter(e, e.type == 'file').map(e, e.path)}"]
    select: item.text.capture('^\\s*(\\d+)\\s*$')
    expect: >-
      result.count == 1 && result.items[0] != '' ||
      result.count == 0 && with.may_be_empty && checks.lock_entries.items.all(e, e.age > 3600)
    fail_action: escalate
    reason: Only a single PID identifies the holder.
  - name: holder_has_exited
    type: process
    when: checks.lock_content.count == 1
    match: { pid: "${checks.lock_content.items[0]}" }
    expect: result.count == 0
    fail_action: escalate
    reason: A lock is not stale while its process runs, however long that takes.
  - name: lock_is_local
    type: command
    argv: [stat, --file-system, --format=%T, --, "${with.path}"]
    expect: "!result.stdout.matches('(?i)nfs|cifs|smb|ceph|fuse|gfs|ocfs|lustre')"
    fail_action: escalate
    reason: A process on another host may hold it.
  - name: nothing_is_exported
    type: inspect
    source: lines
    path: /var/lib/nfs/etab
    where: with.path.startsWith(item.text.capture('^\\S+'))
    expect: result.count == 0
    fail_action: escalate
    reason: An NFS client may hold it.
