defaults:
  service: { name: apache2, unit: apache2.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: apache2.service, is_active: false, is_changing: false }
    cause: { kind: crashed }

cases:
  - name: restarts after a crash
    expect: { outcome: runs, steps: [restart] }

  - name: does not restart for errors, which come from the application behind it
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: erroring } }
    expect: { outcome: declines, because: cause_is_treatable }

  - name: keeps a hung server whose configuration would not load
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: hung } }
    results: { config_is_valid: { tested: true, valid: false } }
    expect: { outcome: declines, because: config_is_valid }

  - name: leaves another web server alone
    service: { name: caddy, unit: caddy.service }
    expect: { outcome: declines, because: service_is_product }
