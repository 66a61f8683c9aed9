defaults:
  service: { name: haproxy, software: haproxy }
  facts:
    service: { is_running: true }
    upstreams: { hung_units: [shop1.service], servers: [{ port: 8081, state: hung }, { port: 8082, state: up }] }

cases:
  - name: restarts only the application that hangs
    expect: { outcome: runs, steps: [restart], actions: { restart: systemctl restart -- shop1.service } }

  - name: does not restart while another one waits for a dependency
    facts: { upstreams: { servers: [{ port: 8081, state: hung }, { port: 8082, state: blocked }] } }
    expect: { outcome: declines, because: none_is_blocked_or_busy }

  - name: does not restart during a copy
    results: { no_copy_is_running: { count: 1 } }
    expect: { outcome: declines, because: no_copy_is_running }
