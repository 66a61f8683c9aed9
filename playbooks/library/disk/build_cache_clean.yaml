metadata:
  name: build_cache_clean
  version: "1.2.0"
  description: >
    Caches of build tools fill a disk: pip, npm, yarn, uv or Go keep gigabytes of downloads below .cache or
    .npm in the home directory of a build user, /home or the runner's disk runs low, and builds fail with "No space left on device". Deletes
    what these tools have not written for a day, and the rest if nobody builds; they download it again when they need it.
  tags: [disk, cache, pip, npm, build]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - uploads, databases, mail or backups fill the disk
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: disk.directory_bytes, direction: above }
      - { metric: "node_filesystem_avail_bytes*", direction: below }
    logs:
      - "no space left on device"
      - "B under /\\S+/\\.cache/(pip|uv|yarn|go-build|composer)(/|$)"
      - "B under /\\S+/\\.npm/_cacache(/|$)"
  max_route: execute
  scope: host
  max_duration: 10m
  references:
    - https://pip.pypa.io/en/stable/topics/caching/
    - https://docs.npmjs.com/cli/commands/npm-cache

parameters:
  directory:
    type: text
    description: Where the most of the cache lies.
    from: "incident.top_consumers.filter(c, c.name.matches('/([.]cache/(pip|uv|yarn|go-build|composer)|[.]npm/_cacache)(/|$)'))[0].name"
    default: /var/cache/none/.cache/pip
    pattern: "/[A-Za-z0-9_.@/-]+/([.]cache/(pip|uv|yarn|go-build|composer)|[.]npm/_cacache)(/[A-Za-z0-9_.@/-]*)?"
  builds:
    type: text
    description: A regular expression over the command lines of tools that use these caches.
    default: "(?m)(^|[ /])(pip[0-9.]*|pipx|poetry|tox|uv|npm|npx|pnpm|yarn|go|composer|make|gradle|mvn)( |$)"

diagnose:
  - name: the_cache_takes_the_space
    type: file
    path: ${params.directory}/**
    expect: >-
      result.count > 0 && incident.top_consumers[0].name.startsWith('/') &&
      incident.top_consumers.all(c, !c.name.startsWith('/') || double(result.size_bytes) * 2.0 >= c.amount)
    timeout: 3500ms
    reason: It is at least half as much as the largest on the disk.
  - name: it_lies_on_that_disk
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
  - name: what_is_old
    type: file
    path: ${params.directory}/**
    operation: stat
    older_than: 1d
  - name: what_there_is
    type: file
    path: ${params.directory}/**
    operation: stat
  - name: who_works
    type: command
    argv: [ps, -e, -ww, -o, "args="]
    timeout_seconds: 5
    fail_action: escalate
  - name: who_has_it_open
    type: command
    argv: [find, /proc, -mindepth, "3", -maxdepth, "3", -path, "/proc/[0-9]*/fd/*", -lname, "${params.directory}/*", -print, -quit]
    expect_exit: [0, 1]
    timeout_seconds: 10
    fail_action: escalate
  - name: something_may_go
    type: condition
    condition: >-
      checks.what_is_old.count > 0 || checks.what_there_is.count > 0 && checks.what_there_is.used_percent >= 90.0 &&
      checks.who_has_it_open.stdout == '' && !checks.who_works.stdout.matches(params.builds)
    fail_action: escalate
    reason: A build that is at work may need what it has just put there.

steps:
  - name: delete_what_is_old
    type: file
    when: checks.what_is_old.count > 0
    path: ${params.directory}/**
    operation: delete
    older_than: 1d
    limit: 100000
    timeout: 3m
    fail_action: escalate
  - name: how_full_it_is_then
    type: file
    path: ${params.directory}/*
    operation: stat
    fail_action: warn
  - name: delete_the_rest
    type: file
    when: >-
      has(steps.how_full_it_is_then) && steps.how_full_it_is_then.used_percent != null &&
      steps.how_full_it_is_then.used_percent >= 90.0 && checks.who_has_it_open.stdout == '' &&
      !checks.who_works.stdout.matches(params.builds)
    path: ${params.directory}/**
    operation: delete
    limit: 100000
    timeout: 3m
    fail_action: escalate
    reason: The disk is still full, and nobody builds.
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

no_rollback_reason: The tools download again what they need.
