defaults:
  service: { name: haproxy, unit: haproxy.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: haproxy.service, is_active: false, is_changing: false }
    cause: { kind: crashed }
    haproxy: { responds: false }

cases:
  - name: restarts after a crash
    expect: { outcome: runs, steps: [restart] }

  - name: keeps the sessions of a proxy that is only at its connection limit
    facts:
      service: { is_running: true }
      unit: { is_active: true }
      cause: { kind: hung }
      haproxy: { responds: true }
    expect: { outcome: declines, because: cause_is_treatable }

  - name: keeps a proxy whose runtime socket responds again
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: hung } }
    results: { runtime_socket_is_silent: { stdout: "Uptime: 3d 2h01m09s" } }
    expect: { outcome: declines, because: runtime_socket_is_silent }
