summary: Check that the service runs, can be reloaded, and has a configuration test that passes.
steps:
  - name: can_reload
    type: condition
    condition: facts.service.is_running && (has(facts.unit) && facts.unit.can_reload || has(target.reload_command))
    fail_action: escalate
    reason: The service must be running, and have a `unit` that can reload or a `reload_command`.
  - name: config_is_valid
    type: service
    operation: test_config
    expect: result.tested && result.valid
    fail_action: escalate
    reason: The configuration must pass a test before it is edited. If Hale knows no test, set `config_test`.
