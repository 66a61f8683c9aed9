metadata:
  name: systemd_socket_restart
  version: "1.2.0"
  description: >
    A socket unit of systemd has failed and nobody listens any more: connection refused although the
    service is only started on demand, "systemd unit shop.socket failed: result
    service-start-limit-hit" or "trigger-limit-hit", "Failed with result
    'service-start-limit-hit'". Clears the failed state of the service behind it and of the socket,
    and lets systemd listen again.
  tags: [systemd, socket, activation, failed]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - address already in use
    - syntax error in configuration
  signature:
    series:
      - { metric: systemd.units_failed, direction: above }
      - { metric: health.up, direction: below }
    logs:
      - "systemd unit .*\\.socket failed: result"
      - "\\.socket: failed with result"
      - "service-start-limit-hit|trigger-limit-hit"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.socket.html

parameters:
  socket:
    type: text
    description: The socket unit, configured as `socket` of the service or told by systemd.
    from: "has(service.socket) ? service.socket : service.?unit.orValue('').endsWith('.socket') ? service.unit : service.name.endsWith('.socket') ? service.name : service.name + '.socket'"
    pattern: "[A-Za-z0-9_.@:-]+\\.socket"

diagnose:
  - name: the_socket_failed
    measures: true
    type: systemd_unit
    unit: ${params.socket}
    expect: result.active_state == 'failed'
  - name: its_service_was_started_too_often
    type: command
    argv: [systemctl, show, --property=Result, --value, "${params.socket}"]
    expect: result.stdout in ['service-start-limit-hit', 'trigger-limit-hit']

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
  - name: it_is_failed
    type: systemd_unit
    unit: ${params.socket}
    operation: check
    expect_state: failed
    reason: A socket that listens, or was stopped on purpose, is left alone.
  - name: what_it_triggers
    type: command
    argv: [systemctl, show, --property=Triggers, --value, "${params.socket}"]
    timeout_seconds: 10
    expect: result.stdout.matches('^([A-Za-z0-9_.@:-]+\\.service)?$')
    fail_action: escalate

steps:
  - name: forget_the_services_failures
    type: systemd_unit
    when: checks.what_it_triggers.stdout != ''
    unit: ${checks.what_it_triggers.stdout}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: warn
  - name: for_how_long_it_counts
    type: command
    when: checks.what_it_triggers.stdout == ''
    argv: [systemctl, show, --property=TriggerLimitIntervalUSec, --value, --, "${params.socket}"]
    timeout_seconds: 10
    fail_action: warn
  - name: let_the_burst_pass
    type: command
    when: checks.what_it_triggers.stdout == ''
    argv: [sleep, "${steps.?for_how_long_it_counts.?stdout.orValue('').matches('^[0-9]{1,2}s$') ? steps.for_how_long_it_counts.stdout : steps.?for_how_long_it_counts.?stdout.orValue('').contains('min') ? '60s' : '2s'}"]
    timeout_seconds: 120
    reason: One that starts a process for each connection goes on counting them, for two seconds as a rule, and would fail again.
  - name: forget_the_sockets_failure
    type: systemd_unit
    unit: ${params.socket}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: escalate
  - name: listen_again
    type: systemd_unit
    unit: ${params.socket}
    operation: start
    expect_state: active
    timeout_seconds: 30
    fail_action: escalate

verification:
  - name: it_listens
    type: systemd_unit
    unit: ${params.socket}
    expect_state: active
    hold: 2s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 10
    retries: 10
    retry_delay: 500ms
    hold: 2s

no_rollback_reason: A socket that had failed has nothing to go back to; if its service still dies,
  systemd closes it again and a person is told.
