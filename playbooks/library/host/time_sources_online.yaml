metadata:
  name: time_sources_online
  version: "1.2.0"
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
  - name: they_are_still_offline
    type: command
    argv: [chronyc, -n, activity]
    expect: result.stdout.matches('(?m)^0 sources online') && result.stdout.matches('(?m)^[1-9][0-9]* sources offline')
    timeout_seconds: 10
    reason: Where one is online chrony sees to the rest by itself.

  - name: it_followed_one_until_now
    type: command
    argv: [chronyc, -n, tracking]
    timeout_seconds: 10
    fail_action: warn

steps:
  - name: one_measurement_is_enough
    type: command
    when: "checks.?it_followed_one_until_now.?stdout.orValue('').matches('(?m)^Leap status *: Normal')"
    argv: [chronyc, -n, burst, 1/1]
    timeout_seconds: 10
    fail_action: warn
    reason: Sources with `iburst` are measured four times or more else, and count as online only some seconds later.
  - name: use_those_that_can_be_reached
    reverses: the time sources were set offline
    type: command
    argv: [chronyc, -n, onoffline]
    timeout_seconds: 20
    fail_action: escalate
    reason: Sources that no route leads to stay offline.

verification:
  - name: sources_are_online
    type: command
    argv: [chronyc, -n, activity]
    expect: result.stdout.matches('(?m)^[1-9][0-9]* sources online')
    timeout_seconds: 10
    retries: 50
    retry_delay: 500ms
    hold: 2s
  - name: it_follows_one
    type: command
    argv: [chronyc, -n, waitsync, "20", "0", "0", "1"]
    timeout_seconds: 40

no_rollback_reason: A source that can be reached and is not used helps nobody.
