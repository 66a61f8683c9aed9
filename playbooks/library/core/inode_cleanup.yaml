metadata:
  name: inode_cleanup
  version: "2.0.0"
  summary: Delete stale files in a session, cache or temporary directory to free inodes.
  description: >
    A file system runs out of inodes although it has free space: millions of tiny files such as
    expired sessions, cache entries, mail queue or spool leftovers, "No space left on device" while
    df shows room, disk inodes percent near 100. Deletes small stale files in the configured
    session or cache directory.
  tags: [disk, inodes, sessions, cache, cleanup]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the disk is out of bytes rather than inodes
  signature:
    series:
      - { metric: system.disk_inodes_percent, direction: above }
      - { metric: disk.directory_files, direction: above }
      - { metric: "node_filesystem_files_free*", direction: below }
    logs:
      - "no space left on device"
      - "(out of|no free) inodes"
      - "[0-9]{3,} files [0-9.]+ [kMGT]?B under "
  max_route: execute
  scope: host
  max_duration: 15m
  references:
    - https://man7.org/linux/man-pages/man7/inode.7.html

parameters:
  directory:
    type: text
    description: The directory. By default, the service's, or else the largest one with a suitable name.
    from: >-
      has(service.session_dir) ? service.session_dir : has(service.tmp_dir) ? service.tmp_dir :
      incident.top_consumers.filter(c, c.name.matches('/(sess|sessions?|cache|tmp|temp|scratch)(/|$)'))[0].name
    default: /tmp
    pattern: "/[A-Za-z0-9_.@/-]*(sess|session|cache|tmp|temp|spool|scratch)[A-Za-z0-9_.@/-]*"
  older_than_minutes:
    type: integer
    description: A file is stale if it was not written for this long. 0 means one day.
    default: 1440
    min: 0
    max: 525600
  no_cache: { obsolete: true }
  temporary: { obsolete: true }

target: { path: "${params.directory}" }

# The directory may have millions of files. `find` has no limit on them, and can test access times.
diagnose:
  - name: inodes_are_low
    type: condition
    measures: true
    condition: >-
      facts.disk.inodes_used_percent >= 95 || incident.anomalies.exists(a,
      a.metric in ['system.disk_inodes_percent', 'disk.directory_files'])
  - name: many_files_are_stale
    type: command
    recheck: true
    argv: [find, "${params.directory}", -xdev, -maxdepth, "4", -type, f, -size, -64k,
      -mmin, "+${params.older_than_minutes > 0 ? params.older_than_minutes : 1440}", -printf, "."]
    expect: size(result.stdout) >= 1000
    timeout: 3500ms
  - { name: is_on_affected_disk, type: condition, when: has(incident.labels.mount), condition: facts.disk.is_affected }
  - use: files_are_web_sessions
    with: { directory: "${params.directory}" }
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - use: files_are_web_sessions
    name: files_are_still_web_sessions
    with: { directory: "${params.directory}" }
  - use: temporary_files_are_disposable
    when: "!has(service.tmp_dir) && params.directory.matches('/(tmp|temp|scratch)(/|$)')"
    with: { directory: "${params.directory}", min_bytes: 1, min_age_seconds: 0, depth: 4 }
  - name: no_readme
    type: command
    when: "!has(service.tmp_dir) && params.directory.matches('/(tmp|temp|scratch)(/|$)')"
    argv: [find, "${params.directory}", -maxdepth, "2", -iregex, '.*/\(readme\|.*not.*delete\|.*not.*remove\)[^/]*']
    expect: result.stdout == ''
    fail_action: escalate
  - name: previous_boot
    type: command
    argv: [journalctl, --boot=-1, --lines=1, --output=short, --quiet, --no-pager]
    expect_exit: [0, 1]
    fail_action: escalate
  - { name: uptime, type: command, argv: [ps, -o, etimes=, -p, "1"], fail_action: escalate }
  - name: stale
    type: value
    values:
      minutes: "params.older_than_minutes > 0 ? params.older_than_minutes : 1440"
      unused: "['-mmin', '+' + string(result.minutes), '-amin', '+' + string(min([result.minutes, 60]))]"
      # A copied file has an old modification time and a recent change time. On a new host, every file has.
      host_is_new: checks.previous_boot.exit != 0 && int(checks.uptime.stdout.trim()) < 86400
      not_copied: "result.host_is_new ? [] : ['!', '(', '-mmin', '+1500', '-cmin', '-1440', ')']"
  - name: has_stale_files
    type: command
    argv: [find, "${params.directory}", -ignore_readdir_race, -xdev, -mindepth, "1", -maxdepth, "4", -type, f,
      -size, -64k, "${checks.stale.unused}", "${checks.stale.not_copied}", -print, -quit]
    expect: result.stdout != ''
    timeout: 2m
    fail_action: escalate

steps:
  - name: delete_stale_files
    type: file
    operation: sweep
    path: ${params.directory}
    depth: 4
    where: >-
      item.type == 'file' && item.size_bytes <= 63 * 1024 && item.age_seconds > checks.stale.minutes * 60
      && item.accessed_seconds > min([checks.stale.minutes, 60]) * 60
    skip: >-
      item.type == 'file' && (item.name.matches('(?i)[.](txt|md|rst|org|rtf)$')
      || !checks.stale.host_is_new && item.age_seconds > 90000 && item.changed_seconds < 86400)
    timeout: 10m
    reason: Text files are kept, because they may be someone's notes.

verification:
  - name: inodes_are_available
    type: condition
    condition: facts.disk.inodes_used_percent < 95
    reason: If they are still low, other files use them.

no_rollback_reason: Deleted files cannot be restored. Programs recreate sessions and cache entries when they need them.
