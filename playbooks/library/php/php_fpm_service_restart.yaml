metadata:
  name: php_fpm_service_restart
  version: "1.1.0"
  description: >
    PHP-FPM is gone or hangs: the web server before it answers 502 or 504 and logs "connect() to
    unix:/run/php/php-fpm.sock failed (111: Connection refused)", its unit has failed, children end
    with "exited on signal 11 (SIGSEGV)" one after the other. Restarts PHP-FPM and watches until
    pages are served.
  tags: [php-fpm, restart, down, hang, segfault]
  impact: routine
  idempotent: true
  services: [php-fpm, php]
  not_when:
    - server reached max_children setting
    - failed to load configuration file
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: process.instances, direction: below }
      - { metric: phpfpm_up, direction: below }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "connect\\(\\) to unix:\\S*php\\S* failed"
      - "child [0-9<*>]+ exited on signal (11|7|6)"
      - "unit php\\S*fpm\\.service failed"
      - "health check .*php.*fails: (connection refused|there is no such socket|no answer within)"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.php.net/manual/en/install.fpm.php

diagnose:
  - name: configuration_is_valid
    type: command
    weight: weak
    when: has(service.php_fpm_test)
    argv: ["${service.php_fpm_test}"]
    timeout: 3500ms
  - name: it_does_not_answer
    type: command
    when: has(service.health_url)
    argv: [curl, -s, -f, -o, /dev/null, -m, "1", "${service.health_url}"]
    expect_exit: [7, 22, 28, 52, 55, 56]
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
  - name: test_the_configuration
    type: command
    when: has(service.php_fpm_test)
    argv: ["${service.php_fpm_test}"]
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
  - name: a_restart_loses_nothing
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_restart
    timeout_seconds: 15
    fail_action: escalate
    reason: What it holds in a deleted file would be gone, a copy of its files torn, or it waits for the lock of another.

steps:
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 90
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit)"
    argv: ["${service.restart_command}"]
    timeout_seconds: 90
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

no_rollback_reason: A restart can't be undone; if PHP-FPM does not come back, a person is told.
