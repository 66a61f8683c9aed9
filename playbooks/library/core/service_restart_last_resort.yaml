metadata:
  name: service_restart_last_resort
  version: "2.2.0"
  summary: Restart a failing service for which no other playbook applies.
  description: >
    A service is failing and no other playbook applies. Nothing shows that a restart treats the cause, but nothing
    that Hale measured rules it out either. It needs approval unless the service serves nothing.
    Restarts the service and watches until its health check holds.
  tags: [service, restart]
  ranked: false
  impact: routine
  idempotent: true
  proof: proven
  max_route: execute
  scope: service
  max_duration: 12m
  references:
    - https://www.freedesktop.org/software/systemd/man/systemctl.html

diagnose:
  - { use: restart_may_help, measures: true }
  # A database cannot recover before the client that has used up its connections lets go.
  - name: start_would_differ
    type: condition
    condition: >-
      !(facts.cause.has_never_worked || facts.cause.is_still_working) || has(facts.unit) &&
      facts.holders.items.exists(h, h.resource == 'connections' && h.percent > 50 && h.name == facts.unit.name)
    reason: A start would fail as the last one did, or the service still works or waits for a dependency.
  - name: has_worked_and_holds_no_data
    type: condition
    weight: weak
    condition: has(facts.changes) && !facts.service.is_backend
    reason: It has no snapshot, or only its own playbooks have the checks that protect its data.

pre_execution_checks:
  - { use: restart_may_help, name: recheck }
  - name: not_meant_to_stay_down
    type: condition
    when: has(facts.unit)
    condition: "!has(facts.unit.keep_stopped_reason)"
    fail_action: escalate
    reason: The unit is masked or disabled, this host is a standby, or a start would stop another unit.
  # A unit in a crash loop is always in transition, and has no work to lose.
  - use: may_restart
    name: running
    when: facts.service.can_restart && !facts.?unit.?is_crash_looping.orValue(false)
  - name: config_is_valid
    type: service
    operation: test_config
    when: facts.service.can_restart
    timeout: 25s
    fail_action: escalate
    reason: The configuration fails its test, so the service would not come back.

steps:
  - name: restart
    type: service
    when: facts.service.can_restart
    operation: restart
    timeout: 90s
    fail_action: escalate
  - name: restart_container
    type: services
    when: "!facts.service.can_restart"
    operation: restart
    names: ${service.name}
    timeout: 3m
    fail_action: escalate

verification:
  - use: service_is_healthy

no_rollback_reason: A restart cannot be undone.
