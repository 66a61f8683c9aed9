summary: Check that the target's unit is down after a failure, and is not meant to stay down.
steps:
  - name: has_a_unit
    type: condition
    condition: has(facts.unit)
    fail_action: escalate
    reason: Configure the service's `unit`.
  - name: unit_is_still_down
    type: condition
    condition: facts.unit.is_failed || facts.unit.sub_state.startsWith('auto-restart')
    retries: 10
    retry_delay: 400ms
    reason: A unit in a crash loop runs for a moment after each restart. An inactive unit was stopped on request.
  - name: not_meant_to_stay_down
    type: condition
    condition: "!has(facts.unit.keep_stopped_reason)"
    fail_action: escalate
    reason: The unit is masked or disabled, this host is a standby, or a start would stop another unit.
