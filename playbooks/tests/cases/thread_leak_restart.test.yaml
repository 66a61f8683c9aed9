defaults:
  service: { name: shop, unit: shop.service }
  facts:
    service: { can_restart: true, is_backend: false }
    unit: { name: shop.service, is_active: true, is_changing: false }
    process: { max_threads: 900, active_clients: 3 }
    holders: { items: [] }
    log: { lines: ["RuntimeError: can't start new thread"] }

cases:
  - name: restarts a service that has leaked threads
    expect: { outcome: runs, steps: [restart] }

  - name: does not drop clients that have one thread each
    facts: { process: { active_clients: 850 } }
    expect: { outcome: declines, because: threads_are_not_serving }

  - name: does not restart a database
    facts: { service: { is_backend: true } }
    expect: { outcome: declines, because: threads_are_not_serving }
