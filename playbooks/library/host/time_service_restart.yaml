metadata:
  name: time_service_restart
  version: "1.0.8"
  description: >
    Nobody keeps the clock: chronyd, ntpd or systemd-timesyncd has died, "506 Cannot talk to daemon",
    "systemd unit chrony.service failed", "NTP CRITICAL: No response from NTP server", "System clock
    synchronized: no", NTP service inactive. Starts the time service again and waits until it answers;
    the clock itself is not stepped.
  tags: [time, ntp, chrony, timesyncd, clock]
  impact: routine
  idempotent: true
  proof: proven
  services: [chrony, chronyd, ntp, ntpd, systemd-timesyncd, ntpsec]
  not_when:
    - the time servers can't be reached
    - the clock is wrong by seconds
  signature:
    series:
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: node_timex_sync_status, direction: below }
    logs:
      - "systemd unit [^ ]+ is down:"
      - "506 cannot talk to daemon"
      - "systemd unit (chrony|chronyd|ntp|ntpd|ntpsec|systemd-timesyncd)\\.service failed"
      - "(chrony|chronyd|ntpd?|timesyncd).*(down|dead|failed|not running|no (answer|response)|exit)"
      - "clock synchroni[sz]ed: no|NTP service: inactive"
  max_route: execute
  scope: service
  max_duration: 3m
  references:
    - https://chrony-project.org/documentation.html
    - https://www.freedesktop.org/software/systemd/man/latest/systemd-timesyncd.service.html

parameters:
  unit:
    type: text
    description: The unit of the time service.
    from: "service.unit"
    default: chrony.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"

diagnose:
  - name: it_is_about_the_clock
    type: condition
    condition: >-
      incident.events.exists(e, e.message.matches('(?i)(fatal error ?: .* in file /|already (be )?running[^a-z]+pid)')) ? false :
      params.unit.matches('(?i)(chrony|ntp|timesync|time|clock)') || incident.title.matches('(?i)(chrony|ntp|timesync|time.?sync|clock|timex)') ||
      incident.events.exists(e, e.message.matches('(?i)(chrony|ntp|timesync|time.?sync|clock|talk to daemon)'))
    reason: On a host that keeps its time in another way it is always down, whatever else is wrong. With settings that
      it refuses, or a PID file that names another process, it would fall again.
  - name: it_is_down
    measures: true
    type: systemd_unit
    unit: ${params.unit}
    expect: result.active_state in ['failed', 'inactive']
  - name: the_daemon_does_not_answer
    type: command
    when: params.unit.startsWith('chrony')
    argv: [chronyc, -n, tracking]
    expect_exit: [0, 1]
    expect: result.stdout.contains('Cannot talk to daemon')
  - name: nothing_that_runs_conflicts_with_it
    type: command
    argv: [systemctl, show, "--state=active,activating,reloading", "--property=Conflicts,ConflictedBy", "*.service"]
    expect: "result.stdout.matches('(?m)^(Conflicts|ConflictedBy)=(.* )?' + params.unit + '( |$)') ? false : null"
  - name: nobody_else_keeps_the_clock
    type: process
    match: { cmdline: "^([^ ]*/)?(phc2sys|timemaster|ntpd|openntpd|systemd-timesyncd)( |$)" }
    operation: count
    expect: "result.count == 0 ? null : false"
    reason: On most hosts nobody else does, whatever is wrong with them.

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
  - name: it_is_not_running
    type: systemd_unit
    unit: ${params.unit}
    expect: result.active_state in ['failed', 'inactive']
    reason: A time service that runs is not started again.
  - name: nobody_keeps_it_down
    type: systemd_unit
    unit: ${params.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run, and on a standby it has to stay down.
  - name: it_accepts_its_settings
    type: command
    when: params.unit.startsWith('chrony')
    argv: [timeout, "5", chronyd, -p]
    expect_exit: [0, 1]
    expect: "!(result.stdout + result.stderr).matches('(?i) at line [0-9]+ in file /')"
    timeout_seconds: 7
    fail_action: escalate
    reason: With a line that it refuses it would fall again; a person has to say what is meant.
  - name: it_would_stop_nothing_that_runs
    type: command
    argv: [systemctl, show, "--state=active,activating,reloading", "--property=Conflicts,ConflictedBy", "*.service"]
    expect: "!result.stdout.matches('(?m)^(Conflicts|ConflictedBy)=(.* )?' + params.unit + '( |$)')"
    timeout_seconds: 5
    fail_action: escalate
    reason: systemd has stopped it for another unit, and would stop that one for it.
  - name: no_other_keeps_the_clock
    type: process
    match: { cmdline: "^([^ ]*/)?(phc2sys|timemaster|ntpd|openntpd|systemd-timesyncd)( |$)" }
    operation: count
    expect: result.count == 0
    fail_action: escalate
    reason: Two that set one clock pull it back and forth.

steps:
  - name: forget_the_failure
    type: systemd_unit
    unit: ${params.unit}
    operation: reset_failed
    timeout_seconds: 20
    fail_action: warn
  - name: start_it
    type: systemd_unit
    unit: ${params.unit}
    operation: start
    expect_state: active
    timeout_seconds: 60
    fail_action: escalate

verification:
  - name: it_stays_active
    type: systemd_unit
    unit: ${params.unit}
    expect_state: active
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: it_answers
    type: command
    when: params.unit.startsWith('chrony')
    argv: [chronyc, -n, tracking]
    timeout_seconds: 10
    retries: 10
    retry_delay: 1s

no_rollback_reason: A clock without a keeper drifts; nobody wants that back.
