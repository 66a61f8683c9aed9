metadata:
  name: failing_service_restart
  version: "2.1.0"
  summary: Restart a running service that fails its clients or its check.
  description: >
    A service runs, and every client or the team's check fails. Nothing has changed, it holds no data, and what it
    needs on this host works. Restarts its unit, program or container.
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
  - { use: stack_may_be_restarted, measures: true, recheck: true }
  - name: error_is_its_own
    type: value
    values:
      # A web server in a container often runs the application too.
      is_proxy: >-
        facts.service.is_proxy || facts.?stack.?forwards.orValue(false) && facts.?health.?status.orValue(502) in [502, 504]
      is_silent: >-
        facts.?stack.?fails_all_clients.orValue(false) && facts.?health.?failure.orValue('') != 'wrong_body'
      stands_alone: facts.?stack.?needs.orValue([]) == []
    expect: >-
      !result.is_proxy || !facts.?health.?status.hasValue() && (result.is_silent || result.stands_alone)
    timeout: 7s
    reason: It only passes on the errors of another server.
  - name: loses_no_cache
    type: condition
    condition: "!facts.?dns.?is_recursive.orValue(false) || !facts.?health.?is_up.orValue(true)"
    timeout: 7s
    reason: It is a resolver that responds, and its cache may be all that clients have while its upstream is down.

pre_execution_checks:
  - { use: stack_may_be_restarted, name: recheck }
  - { use: check_still_fails, when: "facts.?health.?is_up.orValue(true)" }
  - { use: may_restart, when: has(facts.unit) }

steps:
  - name: restart
    type: services
    operation: restart
    names: ${service.name}
    timeout: 3m
    fail_action: escalate

verification:
  - { use: service_is_healthy, retries: 60, retry_delay: 1s }

no_rollback_reason: A restart cannot be undone.
