defaults:
  service: { name: otelcol, unit: otelcol-contrib.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: otelcol-contrib.service, is_active: false, is_changing: false }
    cause: { kind: crashed }
  results: { collector_accepts_config: { tested: true, valid: true } }

cases:
  - name: restarts after a crash
    expect: { outcome: runs, steps: [restart] }

  - name: keeps a hung collector whose configuration would not load
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: hung } }
    results: { collector_accepts_config: { tested: true, valid: false } }
    expect: { outcome: declines, because: collector_accepts_config }

  - name: keeps its queue while its backend is down
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: dependency_down } }
    expect: { outcome: declines, because: cause_is_treatable }
