defaults:
  service: { name: grafana, unit: grafana-server.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: grafana-server.service, is_active: false, is_changing: false }
    cause: { kind: crashed }

cases:
  - name: restarts after a crash
    expect: { outcome: runs, steps: [restart] }

  - name: does not interrupt the migration of its database
    facts:
      service: { is_running: true }
      unit: { is_active: true }
      cause: { kind: hung }
      health: { is_up: false, failure: refused }
    results: { loses_no_work: { migrating_file: /var/lib/grafana/grafana.db } }
    expect: { outcome: declines, because: loses_no_work }
