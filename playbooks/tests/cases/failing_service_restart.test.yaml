defaults:
  service: { name: shop }
  facts:
    service: { is_proxy: false }
    health: { check: clients, is_up: false, status: 502 }
    stack: { loses_nothing: true, all_work: true, fails_all_clients: true, has_not_reconnected: false, restartable: [prices] }
    cause: { kind: unknown, restart: open, is_unexplained: true }

cases:
  - name: restarts a service that fails for no known cause
    expect: { outcome: runs, steps: [restart] }

  - name: keeps one that serves some clients
    facts: { stack: { fails_all_clients: false } }
    expect: { outcome: declines, because: is_failing }

  - name: restarts one that serves some clients if the team's URL fails
    facts: { stack: { fails_all_clients: false }, health: { check: http } }
    expect: { outcome: runs, steps: [restart] }

  - name: restarts one that serves some clients if an outside probe fails
    facts: { stack: { fails_all_clients: false, fails_outside_probe: true }, health: { check: outside } }
    expect: { outcome: runs, steps: [restart] }

  - name: restarts one that serves some clients if the check of a service that needs it fails
    facts: { stack: { fails_all_clients: false, fails_a_users_check: true } }
    expect: { outcome: runs, steps: [restart] }

  - name: restarts one whose log only suggests a failing dependency
    facts: { cause: { kind: dependency_down, is_unexplained: false } }
    expect: { outcome: runs, steps: [restart] }

  - name: keeps one whose dependency is measured to fail
    facts: { cause: { kind: dependency_down, restart: blocked } }
    expect: { outcome: declines, because: cause_allows_restart }

  - name: keeps a resolver in which Hale finds no fault
    facts: { dns: { is_recursive: true }, health: { check: tcp, is_up: true } }
    expect: { outcome: declines, because: loses_no_cache }

  - name: keeps a proxy that passes on errors
    facts: { service: { is_proxy: true } }
    expect: { outcome: declines, because: error_is_its_own }

  - name: keeps a proxy's container whose upstream fails
    facts: { stack: { forwards: true, needs: [prices] }, health: { status: 502 } }
    expect: { outcome: declines, because: error_is_its_own }

  - name: restarts a web server's container whose own application fails
    facts: { stack: { forwards: true, needs: [prices] }, health: { status: 500 } }
    expect: { outcome: runs, steps: [restart] }

  - name: keeps a proxy whose page is wrong, if something is behind it
    facts:
      service: { is_proxy: true }
      health: { check: http, status: null, failure: wrong_body }
      stack: { needs: [prices] }
    expect: { outcome: declines, because: error_is_its_own }
