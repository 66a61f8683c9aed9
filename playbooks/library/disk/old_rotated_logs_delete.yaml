metadata:
  name: old_rotated_logs_delete
  version: "1.1.0"
  description: >
    A disk is full of rotated, compressed log files of past months that nothing prunes: app.log.57.gz, access.log-20240131.gz;
    disk usage is near 100 percent and writes fail with "No space left on device". Deletes those that are older than a month,
    and if that is not enough those older than two weeks; never audit trails, or what is to be kept.
  tags: [disk, logs, rotation, retention, cleanup]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the disk is out of inodes
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: disk.directory_bytes, direction: above }
    logs:
      - "no space left on device"
      - "^(log files|\\S+[.]gz) [0-9.]+ [kMGT]?B under "
  max_route: execute
  scope: host
  max_duration: 10m
  references:
    - https://man7.org/linux/man-pages/man8/logrotate.8.html

parameters:
  directory:
    type: text
    description: The directory of the logs that takes the most of the disk.
    from: "incident.top_consumers.filter(c, c.name.matches('/logs?(/|$)') || c.name == service.?log_dir.orValue(''))[0].name"
    default: /var/log
    pattern: "/[A-Za-z0-9_.@/-]+[A-Za-z0-9_.@-]"
  packed:
    type: text
    description: A regular expression of find over logs that were turned and compressed.
    default: ".*([.]log|_log|/syslog|/messages|/maillog)[._-][0-9][0-9._-]*[.](gz|xz|zst|bz2)"

diagnose:
  - name: old_ones_take_the_space
    type: file
    path: "${params.directory}/**/{*.log,*_log,syslog,messages,maillog}[._-][0-9]*.{gz,xz,zst,bz2}"
    older_than: 15d
    limit: 10000
    expect: >-
      result.count > 0 && result.used_percent >= 90.0 && incident.top_consumers[0].name.startsWith('/') &&
      incident.top_consumers.all(c, !c.name.startsWith('/') || double(result.size_bytes) * 2.0 >= c.amount)
    timeout: 3500ms
    weight: decisive
    reason: They are at least half as much as the largest that lies on the disk.
  - name: they_lie_on_that_disk
    type: command
    when: has(incident.labels.mount)
    argv: [stat, "--format=%m", "${params.directory}"]
    expect: result.stdout == incident.labels.mount

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: "incident.severity in ['warning', 'critical']"
  - name: the_disk_is_full
    type: file
    path: ${params.directory}/*
    operation: stat
    expect: result.used_percent >= 90.0
  - name: they_are_no_records
    type: command
    argv: [find, "${params.directory}", -xdev, -maxdepth, "3", -type, f, -regextype, posix-extended, -regex, "${params.packed}", -mtime, "+14",
      -iregex, ".*(audit|auth|secur|payment|invoice|billing|ledger|journal|transaction|accounting|booking|receipt|complian|evidence|medical|patient|consent|contract|forensic|investigat|litigation|[^l]legal|incident|retention|archiv|remote|unsent|outbox|spool).*", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 30
    fail_action: escalate
    reason: What is called so may have to be kept for years, or has not reached where it is kept.
  - name: the_host_keeps_no_records
    type: condition
    condition: "!has(tags.compliance)"
    fail_action: escalate
    reason: How long its logs are kept is a rule that Hale does not know.
  - name: nobody_looks_into_them
    type: command
    argv: [find, "${params.directory}", -xdev, -maxdepth, "3", -type, f, -regextype, posix-extended, -regex, "${params.packed}", -mtime, "+14", -amin, "-1440", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 30
    fail_action: escalate
    reason: Whoever has read or unpacked old logs within a day needs them.
  - name: none_is_named_to_be_kept
    type: command
    argv: [find, "${params.directory}", -maxdepth, "2", -regextype, posix-extended, -iregex,
      ".*/(([^/]*[^a-z])?(do.?not|don.?t|never)[^a-z]?(delete|remove|clean|touch)[^/]*|keep([^a-z][^/]*)?|[^/]*legal.?hold[^/]*)(/.*)?", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: Its name says that it is still needed.
  - name: no_note_says_to_keep_them
    type: command
    argv: [find, "${params.directory}", -maxdepth, "2", -type, f, -size, "-16", "(", "(", -iname, "*readme*", -o, -iname, "*note*", -o, -iname, "*hold*", -o, -iname, "*.txt", -o, -iname, "*.md", ")",
      -exec, grep, -qiE, "(do|must|should|shall|may|please) not (be )?(delete|remove|clean|touch)|not to be (deleted|removed)|(don.?t|never) (delete|remove|clean|touch)|only copy|no (other )?(copy|backup)|(to|must|has to|have to) be (kept|preserved)|keep (this|these|them|until)|legal hold|evidence|forensic", "{}", ";",
      ")", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: Somebody left a note that these files are still needed.
  - name: they_are_not_meant_to_be_kept_for_long
    type: command
    argv:
      - find
      - /etc/logrotate.conf
      - /etc/logrotate.d
      - -type
      - f
      - -exec
      - awk
      - -v
      - d=${params.directory}/
      - >-
        BEGIN { RS = "}" } { gsub(/#[^\n]*/, ""); n = split($0, word, /[ \t\n"{]+/); here = kept = age = 0; period = 7;
        for (i = 1; i <= n; i++) { w = word[i]; if (w ~ /^\//) { fixed = w; wild = sub(/[*?[].*\/.*/, "", fixed); if (index(w "/", d) == 1 || wild && index(d, fixed) == 1) here = 1 }
        if (w == "hourly" || w == "daily") period = 1; if (w == "monthly") period = 31; if (w == "yearly") period = 366;
        if (w == "rotate") kept = word[i + 1] < 0 ? 9999 : word[i + 1]; if (w == "maxage") age = word[i + 1] }
        if (here && (age ? age : kept * period) > 90) print FILENAME }
      - "{}"
      - +
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout_seconds: 10
    fail_action: escalate
    reason: The host's own settings keep them for more than three months, and that has a reason.

steps:
  - name: delete_those_of_past_months
    type: command
    argv: [find, "${params.directory}", -xdev, -maxdepth, "3", -type, f, -regextype, posix-extended, -regex, "${params.packed}", -mtime, "+30", -print, -delete]
    timeout: 4m
    fail_action: escalate
  - name: how_full_it_is_then
    type: file
    path: ${params.directory}/*
    operation: stat
  - name: delete_those_of_past_weeks
    type: command
    when: steps.how_full_it_is_then.used_percent >= 90.0
    argv: [find, "${params.directory}", -xdev, -maxdepth, "3", -type, f, -regextype, posix-extended, -regex, "${params.packed}", -mtime, "+14", -print, -delete]
    timeout: 4m
    fail_action: escalate
  # RabbitMQ turns its publishers away while the disk is short, and looks at it only every few seconds.
  - name: whether_an_erlang_node_runs
    type: process
    operation: count
    match: { name: beam.smp }
    fail_action: warn
  - name: alarms_of_rabbitmq
    type: command
    when: steps.?whether_an_erlang_node_runs.?count.orValue(0) > 0
    argv: [rabbitmq-diagnostics, -q, check_local_alarms]
    expect_exit: [0, 69]
    timeout_seconds: 20
    fail_action: warn
    reason: It may be another Erlang program, or in a container; then nothing more is asked of it.
  # Redis refuses writes until a snapshot has succeeded, and may not try another for an hour.
  - name: have_redis_save_again
    type: command
    when: "incident.events.exists(e, e.message.matches('rdb_last_bgsave_status:err|Background saving error'))"
    argv: [timeout, "3", redis-cli, "${has(service.redis_connect) ? service.redis_connect : ['-p', string(service.?port.orValue(6379))]}", --raw, BGSAVE]
    timeout_seconds: 5
    fail_action: warn

verification:
  - name: disk_has_room
    type: file
    path: ${params.directory}/*
    operation: stat
    expect: result.used_percent < 90.0
    hold: 1s
    reason: If it is still full, something else fills it.
  - name: rabbitmq_takes_messages_again
    type: command
    when: (steps.?alarms_of_rabbitmq.?stdout.orValue('') + steps.?alarms_of_rabbitmq.?stderr.orValue('')).contains('disk space alarm')
    argv: [rabbitmq-diagnostics, -q, check_local_alarms]
    expect_exit: [0, 69]
    expect: "!(result.stdout + result.stderr).contains('disk space alarm')"
    timeout_seconds: 20
    retries: 15
    retry_delay: 1s
    fail_action: escalate
    reason: Its own limit may want more room than there is now.
  - name: redis_takes_writes_again
    type: command
    when: steps.?have_redis_save_again.?stdout.orValue('').matches('(?i)background sav')
    argv: [timeout, "3", redis-cli, "${has(service.redis_connect) ? service.redis_connect : ['-p', string(service.?port.orValue(6379))]}", --raw, INFO, persistence]
    expect: result.stdout.contains('rdb_last_bgsave_status:ok')
    timeout_seconds: 5
    retries: 60
    fail_action: escalate

no_rollback_reason: Old logs are gone; the record names them.
