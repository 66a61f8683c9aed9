metadata:
  name: stack_restart
  version: "2.0.0"
  summary: Restart what a failing service needs on this host, the deepest first, and then the service.
  description: >
    Every client of a service fails although it has been restarted, or it is a proxy whose upstream passes its own
    check. Restarts the services that it needs, except those that hold data or that others use, and then the service
    again.
  tags: [service, stack]
  ranked: false
  impact: routine
  idempotent: true
  proof: proven
  max_route: execute
  scope: host
  max_duration: 15m
  references:
    - https://www.freedesktop.org/software/systemd/man/systemctl.html

diagnose:
  - { use: stack_may_be_restarted, measures: true, recheck: true }
  - name: own_restart_is_no_use
    type: value
    values:
      is_proxy: >-
        facts.service.is_proxy || facts.?stack.?forwards.orValue(false) && facts.?health.?status.orValue(502) in [502, 504]
      has_tried: "'restart' in incident.?failed_tags.orValue([])"
      by_response: >-
        facts.?health.?status.orValue(0) in [502, 504] || facts.?health.?failure.orValue('') == 'wrong_body'
      by_program: incident.events.exists(e, e.kind == 'check_failed' && e.level in ['error', 'critical'])
    expect: >-
      result.is_proxy && (result.by_response || result.by_program) || !facts.service.is_proxy && result.has_tried
    reason: A restart of the service alone comes first, and a proxy may send any other status by a rule.
  - name: fault_may_lie_below
    type: condition
    timeout: 7s
    recheck: true
    condition: >-
      facts.?stack.?restartable.orValue([]) != []
    reason: All that it needs holds data or is in use.

pre_execution_checks:
  - { use: stack_may_be_restarted, name: recheck }
  - { use: check_still_fails, when: "facts.?health.?is_up.orValue(true)" }
  - name: stack
    type: value
    values: { names: "facts.stack.restartable + [service.name]" }
    expect: size(result.names) > 1

steps:
  - name: restart
    type: services
    operation: restart
    names: ${checks.stack.names}
    timeout: 10m
    fail_action: escalate

verification:
  - { use: service_is_healthy, retries: 60, retry_delay: 1s }

no_rollback_reason: A restart cannot be undone.
