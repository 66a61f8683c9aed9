metadata:
  name: systemd_timer_missed
  version: "1.2.1"
  description: >
    A systemd timer did not run: the timer unit is inactive or dead although it is enabled, "NEXT"
    and "LEFT" are empty in `systemctl list-timers`, its last trigger is too long ago, a nightly or
    hourly job is overdue and its result is stale. Starts the timer so that it is scheduled again
    and, if the job is overdue, runs its service once.
  tags: [systemd, timer, schedule, overdue]
  impact: routine
  idempotent: true
  services: []
  not_when:
    - the job itself fails with an error
    - the timer was disabled or masked by a person
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: systemd.unit_active, direction: below }
      - { metric: node_systemd_timer_last_trigger_seconds, direction: below }
    logs:
      - "timer .*(did not|has not|never|not) (run|trigger|elapse|scheduled|active)"
      - "timer .*(inactive|dead|overdue|missed|last (ran|run|trigger))"
      - "\\.(timer|path)\\b.*(inactive|dead|down|failed|overdue|missed|not (run|active|scheduled))"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 1h
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.timer.html

parameters:
  timer:
    type: text
    description: The timer, or the unit that watches a path, configured as `timer` or `unit` of the service or told
      by its name.
    from: >-
      has(service.timer) ? service.timer : incident.?labels.?unit.orValue('').matches('[.](timer|path)$') ?
      incident.labels.unit : service.?unit.orValue('').matches('[.](timer|path)$') ? service.unit : service.name + '.timer'
    pattern: "[A-Za-z0-9_.@:-]+\\.(timer|path)"
  job:
    type: text
    description: The service that the timer starts, if the configuration names it; systemd knows it as well.
    from: "service.?unit.orValue('').endsWith('.service') ? service.unit : ''"
    default: ""
    pattern: "([A-Za-z0-9_.@:-]+\\.service)?"
  run_now:
    type: boolean
    description: Whether the job is run at once, or only when the timer elapses next. A timer that was stopped
      just now has missed nothing yet, unless a check says so.
    from: >-
      !incident.anomalies.exists(a, a.metric == 'systemd.unit_active') || incident.anomalies.exists(a, a.metric !=
      'systemd.unit_active')
    default: true

diagnose:
  - name: the_timer_does_not_tick
    measures: true
    type: command
    argv: [systemctl, show, --property=ActiveState, --value, "${params.timer}"]
    expect: result.stdout in ['inactive', 'failed']
  - name: it_is_meant_to
    type: command
    argv: [systemctl, is-enabled, "${params.timer}"]
    expect_exit: [0, 1]
    expect: result.stdout in ['enabled', 'enabled-runtime', 'static']
  - name: the_job_itself_did_not_fail
    type: systemd_unit
    when: params.job != ''
    unit: ${params.job}
    expect: result.active_state != 'failed'
    weight: weak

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
  - name: it_is_meant_to_run
    type: command
    argv: [systemctl, is-enabled, "${params.timer}"]
    expect: result.stdout in ['enabled', 'enabled-runtime', 'static']
    timeout_seconds: 10
    fail_action: escalate
    reason: A timer that is disabled or masked was put aside by somebody.
  - name: it_does_not_tick
    type: command
    argv: [systemctl, show, --property=ActiveState, --value, "${params.timer}"]
    expect: result.stdout in ['inactive', 'failed']
    timeout_seconds: 10
    fail_action: escalate
    reason: A timer that is active waits for its time; its job has to be looked at instead.
  - name: what_it_starts
    type: command
    argv: [systemctl, show, --property=Unit, --value, "${params.timer}"]
    expect: result.stdout != ''
    timeout_seconds: 10
    fail_action: escalate
  - name: its_job_is_not_running
    type: systemd_unit
    unit: ${checks.what_it_starts.stdout}
    expect: result.active_state in ['inactive', 'active']
    fail_action: escalate
    reason: A job that failed needs its own remedy, one that is running needs none.
  - name: nobody_copies_or_repairs_meanwhile
    type: process
    match: { cmdline: "^([^ ]*/)?(python3? ([^ ]*/)?borg|cp|mv|rclone|tar|bsdtar|cpio|dd|ddrescue|restic|borg|xfsdump|xfs_repair|pvmove|resize2fs|e2?fsck[^ ]*)( |$)|^([^ ]*/)?rsync -?[^-]" }
    operation: count
    expect: result.count == 0
    fail_action: escalate
    reason: Whoever moves a job's files stops its timer for as long, and starts it again himself.

steps:
  - name: schedule_it_again
    type: systemd_unit
    unit: ${params.timer}
    operation: start
    expect_state: active
    timeout_seconds: 30
    fail_action: escalate
  - name: run_what_is_overdue
    type: systemd_unit
    when: params.run_now && params.timer.endsWith('.timer') && checks.its_job_is_not_running.active_state == 'inactive'
    unit: ${checks.what_it_starts.stdout}
    operation: start
    timeout: 45m
    fail_action: escalate

verification:
  - name: it_has_a_next_time
    type: command
    argv: [systemctl, show, --property=ActiveState, --property=SubState, "${params.timer}"]
    expect: result.stdout.contains('ActiveState=active')
    timeout_seconds: 10
    retries: 5
    hold: 2s
  - name: the_job_succeeded
    type: systemd_unit
    unit: ${checks.what_it_starts.stdout}
    expect: result.active_state != 'failed' && result.result == 'success'

no_rollback_reason: A timer that ticks as it was enabled to is the state that was meant.
