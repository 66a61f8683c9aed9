defaults:
  service: { name: nginx, unit: nginx.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: nginx.service, is_active: false, is_changing: false }
    cause: { kind: crashed }

cases:
  - name: restarts after a crash
    expect: { outcome: runs, steps: [restart] }

  - name: does not restart for the errors of an upstream
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: erroring } }
    expect: { outcome: declines, because: cause_is_treatable }

  - name: keeps a hung server whose configuration would not load
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: hung } }
    results: { config_is_valid: { tested: true, valid: false } }
    expect: { outcome: declines, because: config_is_valid }
