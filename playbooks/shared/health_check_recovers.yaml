summary: Verify that the service's health check passes, if it has one, whatever the state of its unit.
steps:
  - name: health_check_recovers
    type: condition
    when: has(facts.health)
    condition: facts.health.is_up
    retries: 30
    retry_delay: 500ms
    hold: 2s
