defaults:
  service: { name: nats, unit: nats-server.service }
  facts:
    service: { can_restart: true, is_running: false, names: [nats], pids: [], is_suspended: false }
    unit: { name: nats-server.service, is_active: false, is_changing: false }
    cause: { kind: crashed }

cases:
  - name: restarts after a crash
    expect: { outcome: runs, steps: [restart] }

  - name: does not drop the clients of a server that is only full
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: busy } }
    expect: { outcome: declines, because: cause_is_treatable }

  - name: does not restart a client of NATS
    service: { name: shop, unit: shop.service }
    facts: { service: { names: [shop] } }
    expect: { outcome: declines, because: is_product }
