metadata:
  name: journal_vacuum
  version: "1.3.0"
  description: >
    The systemd journal takes too much of the disk: /var/log/journal has grown to gigabytes,
    journald warns that it reached its limit or suppresses messages, and the root or /var file
    system fills up. Rotates the journal and removes the oldest archived journal files until it
    fits its budget.
  tags: [disk, journald, systemd, logs]
  impact: routine
  idempotent: true
  services: [systemd-journald, journald]
  not_when:
    - plain log files or other data fill the disk
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: disk.directory_bytes, direction: above }
      - { metric: "node_filesystem_avail_bytes*", direction: below }
    logs:
      - "systemd-journald.*(no space|disk full|max(imum)? .*allowed)"
      - "journal.*(vacuum|system journal .* is [0-9.]+[GT])"
      - "suppressed [0-9]+ messages"
      - "B under (/\\S+)?/log/journal(/|$)"
  max_route: execute
  proof: proven
  scope: host
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/journalctl.html

parameters:
  max_size:
    type: text
    description: What the journal may take. Where it takes less than twice the default on a small
      disk, it may keep half of what it has.
    from: "incident.top_consumers[0].name.contains('/log/journal') && incident.top_consumers[0].amount < 1048576000.0 ? string(1 + int(incident.top_consumers[0].amount / 2097152.0)) + 'M' : '500M'"
    default: 500M
    pattern: "[1-9][0-9]*[KMGT]"

diagnose:
  - name: the_journal_takes_the_space
    type: file
    path: /var/log/journal/**/*.journal*
    expect: >-
      result.count > 0 && incident.top_consumers[0].name.startsWith('/') &&
      incident.top_consumers.all(c, !c.name.startsWith('/') || double(result.size_bytes) * 2.0 >= c.amount)
    timeout: 3500ms
    reason: The journal is at least half as much as the largest that lies on the disk.
  - name: it_lies_on_that_disk
    type: command
    when: has(incident.labels.mount)
    argv: [stat, "--format=%m", /var/log/journal]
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
  - name: there_is_a_journal
    type: file
    path: /var/log/journal/**/*.journal
    operation: stat
    expect: result.count > 0
    fail_action: escalate
    reason: A journal in memory alone takes no disk.

steps:
  - name: rotate
    type: command
    argv: [journalctl, --rotate]
    timeout_seconds: 30
    fail_action: warn
    reason: Only archived journal files can be removed.
  - name: vacuum
    type: command
    argv: [journalctl, "--vacuum-size=${params.max_size}"]
    timeout_seconds: 120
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
  - name: journal_can_be_read
    type: command
    argv: [journalctl, --lines=1, --no-pager, --quiet]
    timeout_seconds: 20
  - name: disk_has_room
    type: file
    path: /var/log/journal/**/*.journal
    operation: stat
    expect: result.used_percent < 95.0
    retries: 3
    retry_delay: 1s
    fail_action: escalate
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

no_rollback_reason: The oldest journal entries are gone, as the journal's own limit would have it.
