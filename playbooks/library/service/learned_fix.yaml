metadata:
  name: learned_fix
  version: "1.0.0"
  summary: Repeat the starts, restarts and reloads that ended the same outage before.
  description: >
    A service fails with the same evidence as in an earlier outage, which ended just after someone had started,
    restarted or reloaded services. Does the same, in the same order. That may have been a coincidence, so it needs
    approval until these actions have a standing one.
  tags: [service, learned]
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
  - name: has_ended_this_way_before
    type: condition
    condition: incident.?learned_actions.orValue([]) != []
    reason: No earlier outage had this evidence, or more than a restart ended it.

pre_execution_checks:
  - name: earlier_fix
    type: value
    values: { actions: "incident.?learned_actions.orValue([])" }
    expect: result.actions != []
  - use: may_restart
    when: has(facts.unit) && ('restart ' + service.name) in incident.?learned_actions.orValue([])

steps:
  - name: repeat
    type: services
    operation: as_listed
    names: ${checks.earlier_fix.actions}
    timeout: 10m
    fail_action: escalate

verification:
  - { use: service_is_healthy, retries: 60, retry_delay: 1s }

no_rollback_reason: A restart cannot be undone.
