summary: The service is failing, and nothing that was measured rules out a restart.
steps:
  - name: is_failing
    type: value
    values:
      is_daemon: >-
        facts.service.can_restart && (!has(facts.unit) || !facts.unit.is_job && facts.unit.load_state == 'loaded')
      is_container: has(facts.container) && !has(facts.container.owner) && !facts.container.is_job
      runs: facts.?container.?state.orValue('') == 'running'
      # As with a unit, one failed start of what has not changed may be an accident.
      has_failed_once: >-
        facts.?container.?state.orValue('') == 'exited' && facts.cause.kind == 'crash_loop' &&
        facts.container.restarts == 0 && has(facts.changes) && facts.changes.items == []
      by_health: "!facts.?health.?is_up.orValue(true) || facts.cause.restart == 'treats'"
      by_unit: "!has(facts.health) && has(facts.unit) && (facts.unit.is_failed || facts.unit.is_crash_looping)"
      # A custom check of a database or proxy is usually about its data or its peers.
      by_check: >-
        !facts.service.is_backend && !facts.service.is_proxy &&
        incident.events.exists(e, e.kind in ['check_failed', 'requests_failing'] && e.level in ['error', 'critical'])
    expect: >-
      (result.is_daemon || result.is_container && (result.runs || result.has_failed_once)) &&
      (result.by_health || result.by_unit || result.by_check)
    reason: Neither a check nor the unit shows a failure, or it is a job or has no unit, container or `restart_command`.
  - name: cause_allows_restart
    type: condition
    condition: facts.cause.restart != 'harms' && facts.cause.restart != 'blocked'
    reason: It is overloaded, starting, stopped on purpose or has damaged data, or what makes it fail is still there.
  - name: fault_is_its_own
    type: value
    values:
      by_peers: >-
        facts.service.is_proxy ? facts.cause.kind == 'dependency_down' || facts.?health.?status.orValue(0) >= 500 :
        facts.service.is_backend && facts.cause.kind == 'resource_limit'
      by_holder: >-
        has(facts.unit) && facts.holders.items.exists(h, h.resource == 'connections' && h.percent > 50 &&
        h.kind in ['unit', 'job', 'overlapping_job'] && h.name != facts.unit.name)
    expect: >-
      !(facts.service.is_running && result.by_peers) && !(facts.cause.kind == 'dependency_down' && result.by_holder)
    reason: The proxy's upstream fails, or clients have exhausted the server or the connections that it needs.
