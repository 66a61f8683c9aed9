summary: Check that all clients or the team's check fail, and that nothing that was measured rules out a restart.
steps:
  # A check program of a proxy is usually about its upstreams.
  - name: nothing_is_at_stake
    type: condition
    timeout: 7s
    condition: >-
      has(facts.stack) && facts.stack.loses_nothing && facts.stack.all_work &&
      (facts.stack.fails_all_clients || facts.stack.has_not_reconnected || !facts.service.is_proxy &&
      incident.events.exists(e, e.kind == 'check_failed' && e.level in ['error', 'critical']))
    reason: It still serves, holds data or has changed, or a service that it needs is failing.
  - name: cause_allows_restart
    type: condition
    condition: >-
      facts.cause.restart != 'harms' && facts.cause.restart != 'blocked'
    reason: It is overloaded, starting or in maintenance, or what makes it fail is still there.
