metadata:
  name: package_cache_clean
  version: "1.3.0"
  description: >
    Downloaded packages fill the disk: /var/cache/apt/archives holds gigabytes of .deb files after
    upgrades, the root or /var file system runs low, and apt or unattended-upgrades fails with "You
    don't have enough free space". Empties the package cache; everything in it can be downloaded
    again.
  tags: [disk, apt, packages, cache]
  impact: routine
  idempotent: true
  services: [apt, unattended-upgrades]
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: disk.directory_bytes, direction: above }
      - { metric: "node_filesystem_avail_bytes*", direction: below }
    logs:
      - "don't have enough free space in /var/cache/apt"
      - "unattended-upgrades?.*no space left"
      - "B under /var/cache/apt/archives"
      - "\\.deb [0-9.]+ [kMGT]?B under "
  max_route: execute
  proof: proven
  scope: host
  max_duration: 5m
  references:
    - https://manpages.debian.org/apt-get

diagnose:
  - name: packages_take_the_space
    type: file
    path: /var/cache/apt/archives/**/*.deb
    expect: >-
      result.count > 0 && incident.top_consumers[0].name.startsWith('/') &&
      incident.top_consumers.all(c, !c.name.startsWith('/') || double(result.size_bytes) * 2.0 >= c.amount)
    timeout: 3500ms
    reason: Downloaded packages are at least half as much as the largest that lies on the disk.
  - name: they_lie_on_that_disk
    type: command
    when: has(incident.labels.mount)
    argv: [stat, "--format=%m", /var/cache/apt/archives]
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
  - name: there_are_packages
    type: file
    path: /var/cache/apt/archives/**/*.deb
    operation: stat
    expect: result.count > 0
    fail_action: escalate
    reason: If there are none, something else fills the disk.

steps:
  - name: empty_the_cache
    type: command
    argv: [apt-get, -q, clean]
    timeout_seconds: 120
    retries: 3
    retry_delay: 5s
    fail_action: escalate
    reason: It fails while another apt runs, so it is tried again.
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
  - name: cache_is_empty
    type: file
    path: /var/cache/apt/archives/*.deb
    operation: stat
    expect: result.count == 0
  - name: disk_has_room
    type: file
    path: /var/cache/apt/archives/*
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

no_rollback_reason: Packages are downloaded again when they are needed.
