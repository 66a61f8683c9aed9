defaults:
  service: { name: consul, unit: consul.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: consul.service, is_active: false, is_changing: false }
    cause: { kind: crashed }

cases:
  - name: restarts an agent that crashed
    expect: { outcome: runs, steps: [restart] }

  - name: keeps a hung agent whose configuration would not load
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: hung } }
    results: { config_is_valid: { tested: true, valid: false } }
    expect: { outcome: declines, because: config_is_valid }

  - name: does not restart an agent whose servers are down
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: dependency_down } }
    expect: { outcome: declines, because: cause_is_treatable }
