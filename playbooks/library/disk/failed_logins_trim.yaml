metadata:
  name: failed_logins_trim
  version: "1.1.0"
  description: >
    The record of failed logins fills the disk: /var/log/btmp has grown to gigabytes since robots try
    passwords over ssh day and night, and it is rotated once a month only. Keeps its latest hundred
    thousand records, so that `lastb` still tells who tries, and frees the rest.
  tags: [disk, logs, btmp, ssh, logins]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: disk.directory_bytes, direction: above }
      - { metric: "node_filesystem_avail_bytes*", direction: below }
    logs:
      - "\\bbtmp\\b"
      - "no space left on device"
  max_route: execute
  scope: host
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man5/utmp.5.html
    - https://man7.org/linux/man-pages/man1/last.1.html

diagnose:
  - name: it_takes_the_space
    type: file
    path: /var/log/btmp
    min_bytes: 48MiB
    expect: >-
      result.count > 0 && incident.top_consumers[0].name.startsWith('/') &&
      incident.top_consumers.all(c, !c.name.startsWith('/') || double(result.size_bytes) * 2.0 >= c.amount)
    reason: It is at least half as much as the largest that lies on the disk.
  - name: it_lies_on_that_disk
    type: command
    when: has(incident.labels.mount)
    argv: [stat, "--format=%m", /var/log/btmp]
    expect: result.stdout.trim() == incident.labels.mount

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
    condition: incident.severity in ['warning', 'critical']
  - name: its_size
    type: command
    argv: [stat, "--format=%s", /var/log/btmp]
    expect: int(result.stdout.trim()) > 48000000
    timeout_seconds: 5
    fail_action: escalate
    reason: If it is small, something else fills the disk.

steps:
  # A record has 384 bytes on every Linux; the latest are moved to the beginning, which needs no room.
  - name: move_the_latest_to_the_beginning
    type: command
    argv: [dd, if=/var/log/btmp, of=/var/log/btmp, bs=384, "skip=${int(checks.its_size.stdout.trim()) / 384 - 100000}", count=100000, conv=notrunc, status=none]
    timeout: 2m
    fail_action: escalate
  - name: cut_off_the_rest
    type: command
    argv: [truncate, --size=38400000, /var/log/btmp]
    timeout_seconds: 10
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
  - name: it_is_small
    type: file
    path: /var/log/btmp
    operation: stat
    expect: result.size_bytes < 48000000
  - name: disk_has_room
    type: file
    path: /var/log/*
    operation: stat
    expect: result.used_percent < 95.0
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

no_rollback_reason: Failed logins of weeks ago can't be brought back; the latest are kept.
