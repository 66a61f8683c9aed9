metadata:
  name: mail_service_restart
  version: "1.0.3"
  description: >
    The mail server (Postfix) is gone or hangs: port 25 refuses connections or does not greet,
    "mail system is down", postfix.service has failed, applications log "could not send mail:
    connection refused". The configuration passes its check. Restarts Postfix and checks that it
    greets again; the queue on disk is kept.
  tags: [mail, smtp, postfix, restart, down]
  impact: routine
  idempotent: true
  services: [postfix]
  aliases: [exim, sendmail]
  not_when:
    - deferred queue grows
    - spool disk is full
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: process.instances, direction: below }
      - { metric: postfix_up, direction: below }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "systemd unit [^ ]+ is down:"
      - "health check .*(postfix|smtp|mail).*fails: (connection refused|no answer within)"
      - "mail system is (down|not running)"
      - "unit postfix\\S*\\.service failed"
      - "fatal: .*(master|the Postfix mail system)"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.postfix.org/postfix.1.html

diagnose:
  - name: master_is_gone
    type: command
    argv: [postfix, status]
    expect_exit: 1
    timeout: 3s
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
    argv: [postfix, check]
    timeout_seconds: 60
    fail_action: escalate
  - name: it_does_not_greet
    type: command
    argv: [curl, -s, -m, "5", "smtp://127.0.0.1:25"]
    expect_exit: [7, 28, 52]
    timeout_seconds: 10
    reason: One that greets again needs nothing.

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
  - name: master_runs
    type: command
    argv: [postfix, status]
    timeout_seconds: 10
    retries: 10
    hold: 2s
  - name: it_greets
    type: command
    argv: [curl, -s, -m, "5", "smtp://127.0.0.1:25"]
    expect_exit: [0, 8, 56]
    timeout_seconds: 10
    retries: 10
    hold: 2s

no_rollback_reason: A restart can't be undone; if Postfix does not come back, a person is told.
