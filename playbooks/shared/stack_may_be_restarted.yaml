summary: Check that all clients or the team's check fail, and that no measurement rules out a restart.
steps:
  - name: nothing_is_at_stake
    type: condition
    timeout: 7s
    condition: has(facts.stack) && facts.stack.loses_nothing && facts.stack.all_work
    reason: It holds data or has changed, or a service that it needs is failing.
  - name: is_failing
    type: value
    timeout: 7s
    values:
      by_clients: has(facts.stack) && (facts.stack.fails_all_clients || facts.stack.has_not_reconnected)
      by_url: >-
        has(facts.health) && facts.health.check in ['http', 'https'] &&
        (facts.health.?status.orValue(0) >= 500 || facts.health.?failure.orValue('') == 'wrong_body')
      by_outside: facts.?stack.?fails_outside_probe.orValue(false)
      by_user: facts.?stack.?fails_a_users_check.orValue(false)
      by_program: incident.events.exists(e, e.kind == 'check_failed' && e.level in ['error', 'critical'])
    expect: result.by_clients || result.by_url || result.by_outside || result.by_user || result.by_program
    reason: It still serves, and no check of the team says otherwise.
  - name: cause_allows_restart
    type: condition
    condition: >-
      facts.cause.restart != 'harms' && facts.cause.restart != 'blocked'
    reason: It is overloaded, starting or in maintenance, or what makes it fail is still there.
