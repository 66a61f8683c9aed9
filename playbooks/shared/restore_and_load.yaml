summary: Undo the changes that `may_restore` found, and make the service load the result.
steps:
  - name: restore
    type: restore
    actions: ${facts.restore.actions}
    version: ${facts.restore.version}
    timeout: 4m
  - name: reload_units
    type: command
    when: (has(facts.unit) || has(facts.restore.manager_unit)) && 'definition' in facts.restore.parts
    argv: [systemctl, daemon-reload]
    timeout: 60s
  - { name: reload, type: service, operation: reload, when: checks.load.by_reload, timeout: 60s }
  - { name: restart, type: service, operation: restart, when: checks.load.by_restart, timeout: 3m }
  - name: start_supervisor
    type: service
    operation: start
    when: has(facts.restore.manager_unit)
    unit: ${facts.restore.manager_unit}
    timeout: 60s
