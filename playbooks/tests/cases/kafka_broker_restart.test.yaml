defaults:
  service: { name: kafka, unit: kafka.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: kafka.service, is_active: false, is_changing: false }
    cause: { kind: crashed }
    port: { is_listening: false }

cases:
  - name: starts a broker that is down
    expect: { outcome: runs, steps: [restart] }

  - name: leaves a broker that still listens with its replicas
    facts: { port: { is_listening: true } }
    expect: { outcome: declines, because: nothing_listens }

  - name: does not restart a broker that hangs
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: hung } }
    expect: { outcome: declines, because: cause_is_treatable }
