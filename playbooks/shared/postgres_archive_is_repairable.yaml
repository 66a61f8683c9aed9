summary: Check that the WAL archive at the target's `path` has its disk and space. Find a partial copy.
parameters:
  directory: { type: text, description: The archive. }
  source: { type: text, description: The path of the segment that cannot be archived. }
  last_archived: { type: text, description: The name of the last segment that was archived. }
steps:
  - name: segment
    type: inspect
    source: files
    path: ${with.source}
    select: item.size_bytes
    expect: result.count == 1
    fail_action: escalate
    reason: A server on another host has its archive there.
  - name: archive_disk_is_usable
    type: condition
    condition: "!has(facts.disk.missing_mount) && facts.disk.free_bytes > checks.segment.items[0]"
    fail_action: escalate
    reason: The disk must be mounted first, and only an operator can decide what to delete from a full archive.
  - { name: archive, type: inspect, source: files, path: "${with.directory}", follow: true, fail_action: escalate }
  - name: parent_is_in_use
    type: inspect
    when: checks.archive.count == 0
    source: files
    path: ${with.directory.dirname()}
    follow: true
    select: size(item.entries)
    expect: result.items.exists(entries, entries > 0)
    fail_action: escalate
    reason: An empty or missing parent may be the mount point of a disk that is absent.
  - name: holds_the_last_segment
    type: inspect
    when: checks.archive.items.exists(d, d.owner.matches('^(root|[0-9]+)$'))
    source: files
    path: ${with.directory}/${with.last_archived}*
    select: item.name
    expect: result.count > 0
    fail_action: escalate
    reason: Otherwise, a directory that belongs to root or to no account may be such a mount point.
  - name: partial_copy
    type: inspect
    source: files
    path: ${with.directory}/${with.source.basename()}
    where: item.type == 'file' && item.size_bytes < checks.segment.items[0] && !item.is_open
    select: item.path
    fail_action: escalate
  - name: partial_copy_matches_the_segment
    type: command
    when: checks.partial_copy.count == 1
    argv: [cmp, --, "${checks.partial_copy.items}", "${with.source}"]
    env: { LC_ALL: C }
    expect_exit: 1
    expect: result.stderr.contains('EOF on')
    fail_action: escalate
    reason: A file with other content is compressed, or comes from another server.
