metadata:
  name: time_sync_step
  version: "2.0.0"
  summary: Make chrony measure the offset again and step the clock.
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
  - name: clock_is_off
    type: command
    argv: [chronyc, -n, tracking]
    expect: "result.stdout.matches('System time +: +([1-9]|[0-9]{2,}|0[.][5-9])[0-9.]* seconds')"
  - name: sources_are_online
    type: command
    argv: [chronyc, -n, activity]
    expect: "!result.stdout.matches('(?m)^0 sources online')"

pre_execution_checks:
  - use: severity_warrants_action
  - name: sources_are_still_online
    type: command
    argv: [chronyc, -n, activity]
    expect: "!result.stdout.matches('(?m)^0 sources online')"
    timeout: 10s
    fail_action: escalate

steps:
  - name: measure_offset
    type: command
    argv: [chronyc, burst, "4/8"]
    timeout: 20s
    fail_action: escalate
  - name: wait_for_measurements
    type: wait
    duration: 15s
  - name: step_clock
    type: command
    argv: [chronyc, makestep]
    timeout: 20s
    fail_action: escalate

verification:
  - name: clock_is_synchronized
    type: command
    argv: [chronyc, waitsync, "6", "0.5", "0", "5"]
    timeout: 60s

no_rollback_reason: Stepping the clock back would restore the wrong time.
