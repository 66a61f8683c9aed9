metadata:
  name: spool_cleanup
  version: "1.1.0"
  description: >
    A spool or queue directory keeps growing because what should empty it is gone: print jobs, fax,
    undelivered messages, uploads to be processed or crash reports wait under /var/spool for weeks,
    the directory has more and more files and the disk fills up. Once a person agrees, deletes
    entries that have waited longer than anybody would still want them.
  tags: [disk, spool, queue, cleanup]
  impact: change
  idempotent: true
  services: [cups, spool]
  not_when:
    - the spool is a mail queue that is only deferred
  signature:
    series:
      - { metric: disk.directory_files, direction: above }
      - { metric: disk.directory_bytes, direction: above }
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_inodes_percent, direction: above }
    logs:
      - "B under /var/spool(/|$)"
      - "spool.*(full|no space|too many)"
  max_route: ask
  scope: host
  max_duration: 15m
  references:
    - https://refspecs.linuxfoundation.org/FHS_3.0/fhs/ch05s14.html

parameters:
  directory:
    type: text
    description: The spool directory.
    from: "has(service.spool_dir) ? service.spool_dir : incident.top_consumers.filter(c, c.name.matches('/spool/'))[0].name"
    pattern: "/[A-Za-z0-9_.@/-]*/spool/[A-Za-z0-9_.@/-]+"
  older_than_days:
    type: integer
    description: An entry that has waited longer is dropped.
    default: 14
    min: 1
    max: 3650

diagnose:
  - name: there_are_old_entries
    type: command
    argv: [find, "${params.directory}", -xdev, -mindepth, "1", -maxdepth, "3", -type, f, -mtime, "+${params.older_than_days}", -print, -quit]
    expect: result.stdout != ''
    timeout: 3500ms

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
  - name: it_is_no_crontab_or_mail
    type: condition
    condition: "!params.directory.matches('/spool/(cron|mail|postfix|exim4?|at)(/|$)')"
    fail_action: escalate
    reason: These hold what nobody can make again.
  - name: old_entries_wait
    type: command
    argv: [find, "${params.directory}", -xdev, -mindepth, "1", -maxdepth, "3", -type, f, -mtime, "+${params.older_than_days}", -print, -quit]
    expect: result.stdout != ''
    timeout: 2m

steps:
  - name: delete_old_entries
    type: command
    argv: [find, "${params.directory}", -xdev, -mindepth, "1", -maxdepth, "3", -type, f, -mtime, "+${params.older_than_days}", -delete]
    timeout: 10m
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
  - name: none_is_left
    type: command
    argv: [find, "${params.directory}", -xdev, -mindepth, "1", -maxdepth, "3", -type, f, -mtime, "+${params.older_than_days}", -print, -quit]
    expect: result.stdout == ''
    timeout: 2m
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

no_rollback_reason: Deleted entries can't be brought back, which is why a person is asked.
