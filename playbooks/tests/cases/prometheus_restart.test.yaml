defaults:
  service: { name: prometheus, unit: prometheus.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: prometheus.service, is_active: false, is_changing: false }
    cause: { kind: crashed }
  results: { config_is_valid: { tested: true, valid: true } }

cases:
  - name: restarts after a crash
    expect: { outcome: runs, steps: [restart] }

  - name: does not interrupt the replay of its write-ahead log
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: starting } }
    expect: { outcome: declines, because: not_starting }

  - name: does not restart if promtool rejects the configuration
    results: { config_is_valid: { tested: false }, promtool_accepts_config: { tested: true, valid: false } }
    expect: { outcome: declines, because: promtool_accepts_config }

  - name: leaves an exporter with a similar name alone
    service: { name: node-exporter, unit: prometheus-node-exporter.service }
    expect: { outcome: declines, because: service_is_product }
