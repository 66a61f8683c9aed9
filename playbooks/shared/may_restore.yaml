summary: Check that a change is tied to the fault, that a snapshot can undo it, and that the service may run.
parameters:
  repeat: { type: boolean, default: false, description: Whether to undo a change that has returned. }
steps:
  - name: change_is_the_cause
    type: condition
    condition: has(facts.restore) && facts.restore.actions != []
    retries: 4
    retry_delay: 500ms
    reason: No change that a snapshot can undo is tied to a fault of the service.
  - name: change_has_not_returned
    type: condition
    condition: with.repeat || !facts.restore.has_returned
    fail_action: escalate
    reason: Hale has undone this change before. Correct it at its source, such as configuration management.
  - name: not_meant_to_stay_down
    type: condition
    when: has(facts.unit)
    condition: "!has(facts.unit.keep_stopped_reason)"
    fail_action: escalate
    reason: The unit is masked or disabled, this host is a standby, or a start would stop another unit.
  - name: load
    type: value
    values:
      is_up: facts.service.is_running && !(has(facts.unit) && facts.unit.is_crash_looping)
      is_serving: result.is_up && (!has(facts.health) || facts.health.is_up)
      has_reload: has(target.reload_command) || has(facts.unit) && facts.unit.can_reload
      keeps_process: >-
        result.is_up && !facts.restore.needs_restart &&
        !facts.restore.parts.exists(part, part in ['release', 'definition'])
      # Only a proxy is known to apply all of its settings in a reload.
      by_reload: result.keeps_process && result.has_reload && (result.is_serving || facts.service.is_proxy)
      is_needless: >-
        result.keeps_process && result.is_serving &&
        (facts.restore.fails_test || !('configuration' in facts.restore.parts))
      by_restart: >-
        !result.by_reload && !result.is_needless && !facts.restore.replaces_container &&
        !has(facts.restore.manager_unit)
    expect: "!result.by_restart || facts.service.can_restart"
    fail_action: escalate
    reason: Configure the service's `unit` or `restart_command`.
