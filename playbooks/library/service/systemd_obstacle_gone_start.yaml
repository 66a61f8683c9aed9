metadata:
  name: systemd_obstacle_gone_start
  version: "1.0.0"
  description: >
    A service could not start for a moment, systemd gave up on it, and what was in its way has gone since: "Start request
    repeated too quickly", "systemd unit shop.service failed: result exit-code". A deployment had moved its program, its
    working directory or its settings away and put them back: "Failed to locate executable: No such file or directory",
    "Changing to the requested working directory failed", "Failed to load environment files". A file was closed to it and is
    open again: "Permission denied". Its port was taken and is free: "Address already in use". Starts it once more.
  tags: [systemd, start-limit, deployment, start]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - no space left on device
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
    logs:
      - "systemd unit .* failed: result (exit-code|resources|start-limit-hit)"
      - "no such file or directory|ENOENT|permission denied|EACCES|address already in use|EADDRINUSE"
      - "step (EXEC|CHDIR|NAMESPACE)|(FileNotFound|Permission)Error"
      - "health check .* fails: connection refused"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.unit.html#StartLimitIntervalSec=interval
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.exec.html#Process%20Exit%20Codes

parameters:
  unit:
    type: text
    description: The unit that does not start, that of the service or the one that systemd told of.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  its_port_was_taken:
    type: boolean
    description: >-
      Whether the address that was in use is its port, and no socket file: it says so, or somebody else answered there.
    from: >-
      incident.events.exists(e, e.message.matches('(?i)address already in use|EADDRINUSE')) && has(service.port) &&
      incident.events.exists(e, e.message.matches('(?i)^health check .* fails: (no answer within|it does not answer in|it answers with)|listen tcp|listen(ing)? on port|:' +
      string(service.port) + '[^0-9].*in use|in use.*:' + string(service.port)))
    default: false

diagnose:
  - name: what_it_missed_is_back
    type: systemd_unit
    weight: decisive
    recheck: true
    when: "!params.its_port_was_taken"
    unit: ${params.unit}
    expect: result.restored_path != ''
    timeout: 3500ms
  - name: its_port_is_free
    type: command
    weight: decisive
    recheck: true
    when: params.its_port_was_taken
    argv: [ss, --tcp, --listening, --numeric, --no-header, "sport = :${service.port}"]
    expect: result.stdout == ''
  - name: it_is_no_job
    type: command
    argv: [systemctl, show, "--property=Type,RemainAfterExit", --, "${params.unit}"]
    expect: "result.stdout.contains('Type=oneshot') && result.stdout.contains('RemainAfterExit=no') ? false : null"
    reason: What does its work and ends is for its timer to start again.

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
  - name: nobody_keeps_it_down
    type: systemd_unit
    unit: ${params.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run.
  - name: it_is_down_and_nothing_is_in_its_way
    type: systemd_unit
    unit: ${params.unit}
    expect: result.active_state == 'failed' && (params.its_port_was_taken || result.restored_path != '')
    timeout_seconds: 15
  - name: its_port_is_still_free
    type: command
    when: params.its_port_was_taken
    argv: [ss, --tcp, --listening, --numeric, --no-header, "sport = :${service.port}"]
    expect: result.stdout == ''
    timeout_seconds: 5

steps:
  - name: forget_its_failures
    type: systemd_unit
    unit: ${params.unit}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: warn
  - name: start_it
    type: systemd_unit
    unit: ${params.unit}
    operation: start
    expect_state: active
    timeout_seconds: 90
    fail_action: escalate

verification:
  - name: it_stays_active
    type: systemd_unit
    unit: ${params.unit}
    expect: result.active_state == 'active' && result.restarts == 0
    retries: 10
    retry_delay: 500ms
    hold: 2s
    reason: One that ends again and again is active for a moment each time.
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 40
    retry_delay: 500ms
    hold: 2s
  - name: its_port_is_open
    type: command
    when: has(service.port) && !has(service.health_url)
    argv: [ss, --tcp, --udp, --listening, --numeric, --no-header, "sport = :${service.port}"]
    expect: result.stdout != ''
    timeout_seconds: 5
    retries: 40
    retry_delay: 500ms
    hold: 2s

no_rollback_reason: A unit that had failed has nothing to go back to; if it fails again, a person is told.
