metadata:
  name: tmp_cleanup
  version: "2.0.0"
  summary: Delete temporary files that are a day old, and large ones that are an hour old.
  description: >
    Temporary files fill the disk: /tmp or /var/tmp or a scratch directory holds leftovers of
    uploads, sorts, builds and crashed jobs, disk usage of that mount rises and programs fail with
    "No space left on device" when they create a temporary file. Deletes files there that nobody
    has written for hours, and large ones after one hour.
  tags: [disk, tmp, scratch, cleanup]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the disk is full of logs, database files or backups
    - the disk is out of inodes and has free space
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: disk.directory_bytes, direction: above }
      - { metric: "node_filesystem_avail_bytes*", direction: below }
    logs:
      - "no space left on device.*(/tmp|/var/tmp|scratch)"
      - "(/tmp|/var/tmp).*no space left on device"
      - "could not (create|write).*temporary file"
      - "B under (/\\S+)?/(tmp|temp|scratch)(/|$)"
  max_route: execute
  scope: host
  max_duration: 10m
  references:
    - https://www.freedesktop.org/software/systemd/man/tmpfiles.d.html

parameters:
  directory:
    type: text
    description: The temporary directory. By default, the service's, or else the largest one on the disk.
    from: >-
      has(service.tmp_dir) ? service.tmp_dir :
      incident.top_consumers.filter(c, c.name.matches('/(tmp|temp|scratch)(/|$)'))[0].name
    default: /tmp
    pattern: "/[A-Za-z0-9_.@/-]*(tmp|temp|scratch|cache)[A-Za-z0-9_.@/-]*"

target: { path: "${params.directory}" }

diagnose:
  - name: not_only_inodes_are_low
    type: condition
    when: facts.disk.inodes_used_percent > 94
    condition: facts.disk.used_percent > 89
  - name: old_files_take_the_space
    type: file
    path: ${params.directory}/**
    older_than: 1h
    min_bytes: 1MiB
    expect: >-
      result.count > 0 && incident.top_consumers[0].name.startsWith('/') &&
      incident.top_consumers.all(c, !c.name.startsWith('/') || double(result.size_bytes) * 2.0 >= c.amount)
    timeout: 3500ms
  - { name: is_on_affected_disk, type: condition, when: has(incident.labels.mount), condition: facts.disk.is_affected }
  - name: large_files_were_not_read
    type: command
    argv: [find, "${params.directory}", -xdev, -type, f, -size, +1M, -mmin, "+60", -amin, "-60", -print, -quit]
    expect: result.stdout == ''
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: space_is_the_problem
    type: condition
    condition: facts.disk.inodes_used_percent <= 94 || facts.disk.used_percent > 89
    fail_action: escalate
  - name: no_data_store
    type: file
    path: ${params.directory}/**/{*.timeindex,MANIFEST-*,*.sst,PG_VERSION,ibdata1,version-2,VERSION}
    expect: result.count == 0
    fail_action: escalate
    reason: Kafka, ZooKeeper and Hadoop keep their data below /tmp by default.
  - name: not_excluded_in_tmpfiles
    type: inspect
    source: lines
    path: [/etc/tmpfiles.d/*.conf, /run/tmpfiles.d/*.conf]
    follow: true
    pattern: '^[xX]\S*\s+\S'
    # The excluded path, up to its first wildcard.
    select: (item.text.words()[1] + '/').capture('^[^*?\\[]*').replace('//', '/')
    expect: "!result.items.exists(p, (params.directory + '/').startsWith(p) || p.startsWith(params.directory + '/'))"
    fail_action: escalate
  - use: temporary_files_are_disposable
    with: { directory: "${params.directory}", min_bytes: 65536, min_age_seconds: 3600 }
  - name: large_files_were_still_not_read
    type: command
    argv: [find, "${params.directory}", -xdev, -type, f, -size, +1M, -mmin, "+60", -amin, "-60", -print, -quit]
    expect: result.stdout == ''
    timeout: 1m
    fail_action: escalate
    reason: A file that was just unpacked has an old modification time and a recent access time.
  - name: few_old_files_were_read
    type: command
    argv: [find, "${params.directory}", -maxdepth, "1", -type, f, -size, "+8", -mmin, "+1440", -amin, "-60", -printf, .]
    expect: size(result.stdout) < 50
    fail_action: escalate
  - name: files_were_not_moved_here_today
    type: inspect
    source: files
    path: ${params.directory}
    depth: 2
    where: >-
      item.type == 'file' && item.age_seconds > 90000 && item.changed_seconds < 86400
      && (item.size_bytes > 1048576 || item.size_bytes > 4096 && item.depth == 1)
    select: item.size_bytes
    expect: result.count < 50 && result.items.all(bytes, bytes <= 1048576)
    fail_action: escalate
  - name: old_files
    type: inspect
    source: files
    path: ${params.directory}
    depth: 2
    where: >-
      item.type == 'file' && (item.size_bytes >= 10485760 && item.age_seconds > 3600
      || item.depth == 1 && item.size_bytes > 4096 && item.age_seconds > 86400)
    sort: -item.size_bytes
    select: item.path
    first: 1000
    expect: result.count > 0
    fail_action: escalate
    reason: Files of one page or less free no space, and may be someone's notes.
  - name: no_large_old_file_is_open
    type: inspect
    source: files
    path: ${params.directory}
    depth: 16
    where: item.type == 'file' && item.size_bytes > 1048576 && item.age_seconds > 3600 && item.is_open
    select: item.path
    expect: result.count == 0
    fail_action: escalate

steps:
  - { name: delete, type: file, operation: delete, path: "${checks.old_files.items}", older_than: 1h, timeout: 3m }
  - use: resume_blocked_writers

verification:
  - use: disk_has_room
  - use: blocked_writers_resumed

no_rollback_reason: Deleted files cannot be restored. Programs recreate the temporary files that they need.
