metadata:
  name: time_sources_lost_restart
  version: "1.0.0"
  description: >
    chrony runs and has no time source at all, though its configuration names some: "chrony follows no
    time source", an empty list of sources, the host's clock is not synchronised. Somebody or a script
    deleted them while it ran. Restarts chronyd, which reads them again, and waits until it follows one.
  tags: [time, ntp, chrony, sources, clock]
  impact: routine
  idempotent: true
  proof: proven
  services: [chrony]
  signature:
    series:
      - { metric: check.state, direction: above }
    logs:
      - "no (time |ntp )?(source|server)"
      - "not (in sync|synchroni[sz]ed)|unsynchroni[sz]ed"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://chrony-project.org/doc/4.3/chronyc.html

diagnose:
  - name: it_has_no_source_at_all
    measures: true
    type: command
    argv: [chronyc, -n, activity]
    expect: result.stdout.contains('0 sources online') && !result.stdout.matches('(?m)^[1-9][0-9]* sources')
  - name: its_configuration_names_some
    type: command
    argv: [grep, -rhsE, '^ *(server|pool|peer) ', /etc/chrony, /etc/chrony.conf, /run/chrony-dhcp]
    expect_exit: [0, 1, 2]
    expect: result.stdout != '' && has(service.unit)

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
    condition: incident.severity in ['warning', 'critical'] && has(service.unit)
  - name: it_has_none_now
    type: command
    argv: [chronyc, -n, activity]
    expect: result.stdout.contains('0 sources online') && !result.stdout.matches('(?m)^[1-9][0-9]* sources')
    timeout_seconds: 5
  - name: the_clock_is_right
    type: command
    argv: [timeout, "8", chronyd, -Q, -t, "6"]
    expect: "(result.stdout + result.stderr).matches('System clock wrong by -?0[.][0-4]')"
    timeout_seconds: 10
    fail_action: escalate
    reason: After a restart chrony may set a clock that is far off by a leap.

steps:
  - name: restart_it
    type: systemd_unit
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 60
    fail_action: escalate

verification:
  - name: it_follows_a_source
    type: command
    argv: [chronyc, -n, sources]
    expect: "result.stdout.matches('(?m)^.[*]')"
    timeout_seconds: 5
    retries: 60
    retry_delay: 500ms

no_rollback_reason: It reads the sources that its configuration names, as at each start.
