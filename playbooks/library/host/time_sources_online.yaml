metadata:
  name: time_sources_online
  version: "2.0.0"
  summary: Set chrony's reachable time sources online again.
  description: >
    chronyd runs, and all of its time sources are offline: "0 sources online", "no source is online",
    "4 sources offline", "Can't synchronise: no selectable sources", the clock is not synchronised and
    runs free, since a link went down and nobody told chrony that it is back. Has chrony look which of
    its sources can be reached and use them again; the clock is not stepped.
  tags: [time, ntp, chrony, offline, sources]
  impact: change
  idempotent: true
  proof: proven
  services: [chrony, chronyd]
  not_when:
    - cannot talk to daemon
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: node_timex_sync_status, direction: below }
      - { metric: log.errors, direction: above }
    logs:
      - "(no|0|none of the|all) (time )?(servers?|sources?) .*(online|offline|reachable|selectable)"
      - "no selectable sources"
      - "clock .*(not|un)[- ]?synchroni[sz]ed"
  max_route: execute
  scope: service
  max_duration: 3m
  references:
    - https://chrony-project.org/doc/4.3/chronyc.html

diagnose:
  - name: all_sources_are_offline
    measures: true
    type: command
    weight: decisive
    argv: [chronyc, -n, activity]
    expect_exit: [0, 1]
    expect: result.stdout.matches('(?m)^0 sources online') && result.stdout.matches('(?m)^[1-9][0-9]* sources offline')

pre_execution_checks:
  - use: severity_warrants_action
  - name: all_sources_are_still_offline
    type: command
    argv: [chronyc, -n, activity]
    expect: result.stdout.matches('(?m)^0 sources online') && result.stdout.matches('(?m)^[1-9][0-9]* sources offline')
    timeout: 10s
    reason: With one source online, chrony recovers by itself.
  - name: tracking
    type: command
    argv: [chronyc, -n, tracking]
    timeout: 10s
    fail_action: warn
    reason: The result only decides whether to shorten the burst.

steps:
  - name: shorten_burst
    type: command
    when: "checks.?tracking.?stdout.orValue('').matches('(?m)^Leap status *: Normal')"
    argv: [chronyc, -n, burst, 1/1]
    timeout: 10s
    fail_action: warn
    reason: Sources with `iburst` would otherwise count as online only after four measurements.
  - name: set_sources_online
    reverses: the time sources were set offline
    type: command
    argv: [chronyc, -n, onoffline]
    timeout: 20s
    fail_action: escalate
    reason: Sources without a route stay offline.

verification:
  - name: sources_are_online
    type: command
    argv: [chronyc, -n, activity]
    expect: result.stdout.matches('(?m)^[1-9][0-9]* sources online')
    timeout: 10s
    retries: 50
    retry_delay: 500ms
    hold: 2s
  - name: clock_is_synchronized
    type: command
    argv: [chronyc, -n, waitsync, "20", "0", "0", "1"]
    timeout: 40s

no_rollback_reason: Setting the sources offline again would only leave the clock unsynchronized.
