metadata:
  name: mail_service_restart
  version: "2.0.0"
  alias_of: service_restart
  remedy: other
  replace_diagnose: true
  summary: Restart Postfix after its master process has exited.
  description: >
    The mail server (Postfix) is gone or hangs: port 25 refuses connections or does not greet, "mail system is
    down", postfix.service has failed, applications log "could not send mail: connection refused". The
    configuration passes its check. Restarts Postfix and checks that it runs again; the queue on disk is kept.
  tags: [mail, smtp, postfix, restart, down]
  proof: proven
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
    events:
      - { kind: unit_down }
      - { kind: health_check_failed, service: ["*postfix*", "*smtp*", "*mail*"], cause: [refused, timeout] }
      - { kind: unit_failed, unit: "postfix*.service" }
    logs:
      - "mail system is (down|not running)"
      - "fatal: .*(master|the Postfix mail system)"
  max_duration: 5m
  references:
    - https://www.postfix.org/postfix.1.html

parameters:
  # Debian's postfix.service stays active after the master process has exited.
  causes: { default: [crashed, hung, stopped, none] }

diagnose:
  - name: master_is_gone
    type: command
    measures: true
    argv: [postfix, status]
    expect_exit: 1
  # This can only contradict the playbook, because `causes` includes states that are no fault.
  - name: cause_is_treatable
    type: condition
    when: "!(facts.cause.kind in params.causes) && facts.cause.kind != 'starting'"
    condition: facts.cause.kind in params.causes

pre_execution_checks:
  - use: service_is_product
    with: { names: "postfix|smtp|mail" }
  - name: master_is_still_gone
    type: command
    argv: [postfix, status]
    expect_exit: 1

verification:
  - name: master_runs
    type: command
    argv: [postfix, status]
    retries: 10
    hold: 2s
