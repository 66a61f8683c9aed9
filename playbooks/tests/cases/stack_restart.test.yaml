defaults:
  service: { name: shop }
  facts:
    service: { is_proxy: true }
    health: { check: clients, is_up: false, status: 502 }
    stack: { loses_nothing: true, all_work: true, fails_all_clients: true, has_not_reconnected: false, restartable: [prices] }
    cause: { kind: unknown, restart: open, is_unexplained: true }

cases:
  - name: restarts what is behind a failing proxy
    expect: { outcome: runs, steps: [restart] }

  - name: tries the service alone first
    facts: { service: { is_proxy: false } }
    expect: { outcome: declines, because: own_restart_is_no_use }

  - name: begins with the container behind a proxy's container
    facts: { service: { is_proxy: false }, stack: { forwards: true } }
    expect: { outcome: runs, steps: [restart] }

  - name: keeps what holds data or is in use
    facts: { stack: { restartable: [] } }
    expect: { outcome: declines, because: fault_may_lie_below }

  - name: leaves a proxy's own error page alone
    facts: { health: { status: 500 } }
    expect: { outcome: declines, because: own_restart_is_no_use }

  - name: restarts what is behind a proxy whose page is wrong
    facts: { health: { check: http, status: null, failure: wrong_body }, stack: { fails_all_clients: false } }
    expect: { outcome: runs, steps: [restart] }
