summary: Check that the target's unit has failed or is in a restart loop, and was not stopped.
steps:
  - name: unit_failed_to_run
    type: condition
    condition: >-
      has(facts.unit) &&
      (facts.unit.is_failed || facts.unit.is_crash_looping || facts.unit.sub_state.startsWith('auto-restart'))
    # A unit in a restart loop is active for a moment after each restart.
    retries: 10
    retry_delay: 300ms
