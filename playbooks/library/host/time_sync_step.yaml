metadata:
  name: time_sync_step
  version: "1.1.0"
  description: >
    The host's clock is wrong: time offset to its NTP servers is large, chrony reports that the
    system clock wrong by seconds, certificates look not yet valid, tokens expire early and
    replication complains about clock skew. Lets chrony take new measurements and step the clock
    at once instead of slewing it for hours.
  tags: [time, ntp, chrony, clock]
  impact: change
  idempotent: true
  services: [chrony, ntp]
  not_when:
    - the time servers themselves can't be reached
  signature:
    series:
      - { metric: "custom.clock_offset*" }
      - { metric: node_timex_offset_seconds }
      - { metric: check.state, direction: above }
    logs:
      - "system clock wrong by"
      - "clock skew (too great|detected)"
      - "time has been changed|clock (is )?unsynchroni[sz]ed"
  max_route: ask
  proof: linted
  scope: host
  max_duration: 5m
  references:
    - https://chrony-project.org/doc/4.3/chronyc.html

diagnose:
  - name: the_clock_is_off_by_seconds
    type: command
    argv: [chronyc, -n, tracking]
    expect: "result.stdout.matches('System time +: +([1-9]|[0-9]{2,}|0[.][5-9])[0-9.]* seconds')"
  - name: servers_are_reached
    type: command
    argv: [chronyc, -n, activity]
    expect: "!result.stdout.matches('(?m)^0 sources online')"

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
  - name: chrony_has_sources
    type: command
    argv: [chronyc, -n, activity]
    expect: "!result.stdout.matches('(?m)^0 sources online')"
    timeout_seconds: 10
    fail_action: escalate

steps:
  - name: measure_anew
    type: command
    argv: [chronyc, burst, "4/8"]
    timeout_seconds: 20
    fail_action: escalate
  - name: let_it_measure
    type: wait
    duration: 15s
  - name: step_the_clock
    type: command
    argv: [chronyc, makestep]
    timeout_seconds: 20
    fail_action: escalate

verification:
  - name: clock_is_right
    type: command
    argv: [chronyc, waitsync, "6", "0.5", "0", "5"]
    timeout_seconds: 60

no_rollback_reason: Nobody wants the wrong time back.
