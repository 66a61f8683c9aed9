metadata:
  name: apache_service_restart
  version: "1.0.4"
  description: >
    Apache httpd is gone or hangs: its health check gets "connection refused" or no answer in time,
    apache2.service or httpd.service has failed, a segmentation fault of the parent process is
    logged. The configuration passes its test. Restarts httpd and watches until pages are served.
  tags: [apache, httpd, restart, down, hang]
  impact: routine
  idempotent: true
  services: [apache, httpd, apache2]
  not_when:
    - Apache syntax error in configuration
    - MaxRequestWorkers reached
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: process.instances, direction: below }
      - { metric: apache_up, direction: below }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "systemd unit [^ ]+ is down:"
      - "health check .*(apache|httpd).*fails: (connection refused|connection reset|no answer within)"
      - "unit (apache2|httpd)\\.service failed"
      - "AH00052: child pid [0-9<*>]+ exit signal"
      - "caught SIGTERM, shutting down"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://httpd.apache.org/docs/2.4/stopping.html

diagnose:
  - name: it_is_gone_or_hangs
    type: command
    when: has(service.health_url)
    argv: [curl, -s, -o, /dev/null, -m, "1", "${service.health_url}"]
    expect_exit: [7, 28, 52, 55, 56]
    timeout: 3500ms
  - name: probe_configuration_is_valid
    type: command
    weight: weak
    argv: [apachectl, -t]
    timeout: 3500ms
  - name: probe_nobody_stopped_it_on_purpose
    type: command
    weight: weak
    when: has(service.unit)
    argv: [systemctl, show, "--property=ActiveState,UnitFileState", --, "${service.unit}"]
    expect: "!result.stdout.contains('ActiveState=inactive') ? true : result.stdout.contains('UnitFileState=masked') ? false : result.stdout.contains('UnitFileState=disabled') ? null : true"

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
  - name: there_is_a_way_to_restart
    type: condition
    condition: has(service.unit) || has(service.restart_command)
    fail_action: escalate
    reason: Configure `unit` or `restart_command` of this service.
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run.
  - name: configuration_is_valid
    type: command
    argv: [apachectl, -t]
    timeout_seconds: 20
    fail_action: escalate
  - name: it_can_be_verified
    type: condition
    condition: has(service.health_url) || has(service.unit)
    fail_action: escalate
    reason: Configure `health_url` or `unit` of this service; without them nothing tells whether it helped.
  - name: it_still_does_not_answer
    type: command
    when: has(service.health_url)
    argv: [curl, -s, -f, -o, /dev/null, -m, "4", "${service.health_url}"]
    expect_exit: [7, 18, 22, 28, 35, 52, 55, 56]
    timeout_seconds: 10
    reason: One that answers again needs nothing.
  - name: its_unit_is_down
    type: systemd_unit
    when: "!has(service.health_url) && has(service.unit)"
    unit: ${service.unit}
    expect: result.active_state != 'active'
    fail_action: escalate
    reason: Without a `health_url` nothing tells one that hangs from one that is well.

steps:
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 120
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit)"
    argv: ["${service.restart_command}"]
    timeout_seconds: 120
    fail_action: escalate

verification:
  - name: pages_are_served
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 2s
  - name: its_unit_stays_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
    hold: 2s

no_rollback_reason: A restart can't be undone; if httpd does not come back, a person is told.
