metadata:
  name: backup_missed_catch_up
  version: "1.0.0"
  description: >
    A backup was left out and has not failed: a check says that the newest one is too old, its last success is long
    ago, while its unit rests and its timer waits for the next night, as after a host was off at its time. Starts the
    backup's unit once.
  tags: [backup, missed, overdue]
  impact: routine
  idempotent: true
  services: []
  not_when:
    - the backup fails with an error
  signature:
    series:
      - { metric: check.state, direction: above }
    logs:
      - "check .* fails: .*(too old|stale|outdated|overdue|older than| ago| old)"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 2h
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.timer.html

parameters:
  unit:
    type: text
    description: The unit of the backup.
    from: "service.?unit.orValue('').endsWith('.service') ? service.unit : service.name + '.service'"
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  check:
    type: text
    description: The check that finds the newest backup too old.
    from: >-
      incident.events.filter(e, e.message.matches('(?i)^check [A-Za-z0-9_.-]+ fails: .*(too old|stale|outdated|overdue|older
      than| ago([^a-z]|$)| old([^a-z]|$)|no (recent|new|fresh) )'))[0].origin
    default: ""
    pattern: "[A-Za-z0-9_.-]*"

diagnose:
  - name: a_check_finds_a_backup_too_old
    type: condition
    condition: >-
      params.check != '' && !has(service.backup_check) && (params.unit + ' ' +
      service.name).matches('(?i)(^|[^a-z])(back-?ups?|(pg|my|mysql|maria|mariadb|db)?-?dumps?|snapshots?|restic|borg|borgmatic)([^a-z]|$)')
    reason: Where `backup_check` is configured, backup_job_retry knows more.
  - name: it_rests_and_its_timer_ticks
    type: command
    argv: [find, /, -maxdepth, "0", -exec, systemctl, show, "--property=Type,SubState,Result", --, "${params.unit}", ";",
      -exec, systemctl, list-timers, --no-legend, --no-pager, --state=waiting, ";"]
    expect: >-
      ['Type=oneshot', 'SubState=dead', 'Result=success', ' ' + params.unit].all(said, result.stdout.contains(said))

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
  - name: one_is_missing
    type: metric_check
    series: check.state{check="${params.check}"}
    condition: value > 0.0
    max_age: 1h
  - name: its_timer_ticks
    type: command
    argv: [systemctl, list-timers, --no-legend, --no-pager, --state=waiting]
    expect: result.stdout.contains(' ' + params.unit)
    timeout: 10s
    fail_action: escalate
    reason: Whoever stopped the timer wants no backup now.
  - name: it_rests
    type: systemd_unit
    unit: ${params.unit}
    expect: result.active_state == 'inactive' && result.result == 'success' && result.load_state == 'loaded'
    fail_action: escalate
  - name: its_last_run_complained_of_nothing
    type: command
    argv: [journalctl, --unit, "${params.unit}", --lines=8, --reverse, --since=-7d, --output=cat, --quiet, --no-pager]
    expect: "!result.stdout.matches('(?i)(fatal|error|failed|denied|no space|locked|skipp)')"
    timeout: 10s
    fail_action: escalate
    reason: A script that hides its failures would fail again.
  - name: no_backup_or_restore_is_at_work
    type: process
    match: { cmdline: "^(\\S*/)?(restic|(python3? )?(\\S*/)?borg|duplicity|rsnapshot|pgbackrest|pg_restore)( .*)? (backup|create|prune|compact|restore|extract)( |$)" }
    operation: count
    expect: result.count == 0
    fail_action: wait
    max_wait: 30m

steps:
  - name: run_it_now
    type: systemd_unit
    unit: ${params.unit}
    operation: start
    timeout: 1h
    fail_action: escalate

verification:
  - name: the_check_is_content
    type: metric_check
    series: check.state{check="${params.check}"}
    condition: value == 0.0
    max_age: 10m
    retries: 60
    retry_delay: 2s

no_rollback_reason: It ran as its timer would have run it.
