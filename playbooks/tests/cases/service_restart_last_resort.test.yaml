defaults:
  service: { name: shop, unit: shop.service }
  facts:
    service: { can_restart: true, is_running: true, is_backend: false, is_proxy: false }
    unit: { name: shop.service, is_active: true, is_changing: false, is_job: false, load_state: loaded }
    health: { is_up: false, status: 404 }
    cause: { kind: unknown, is_confirmed: false, restart: open, has_never_worked: false, is_still_working: false }
    holders: { items: [] }

cases:
  - name: restarts a service that fails for no known cause
    expect: { outcome: runs, steps: [restart] }

  - name: restarts a container too
    facts:
      service: { can_restart: false }
      unit: null
      container: { state: running, is_job: false }
    expect: { outcome: runs, steps: [restart_container] }

  - name: starts an unchanged container again whose first start has failed
    facts:
      service: { can_restart: false, is_running: false }
      unit: null
      container: { state: exited, is_job: false, restarts: 0 }
      cause: { kind: crash_loop }
      changes: { items: [] }
    expect: { outcome: runs, steps: [restart_container] }

  - name: does not if its restart policy has tried that
    facts:
      service: { can_restart: false, is_running: false }
      unit: null
      container: { state: exited, is_job: false, restarts: 5 }
      cause: { kind: crash_loop }
      changes: { items: [] }
    expect: { outcome: declines, because: is_failing }

  - name: does not restart an overloaded service
    facts: { cause: { kind: busy, restart: harms } }
    expect: { outcome: declines, because: cause_allows_restart }

  - name: does not restart while a measured blocker remains
    facts: { cause: { kind: disk_full, is_confirmed: true, restart: blocked } }
    expect: { outcome: declines, because: cause_allows_restart }

  - name: does not restart a proxy for the errors of its upstream
    facts: { service: { is_proxy: true }, health: { status: 502 } }
    expect: { outcome: declines, because: fault_is_its_own }

  - name: does not repeat a start that has failed
    facts: { cause: { has_never_worked: true } }
    expect: { outcome: declines, because: start_would_differ }
