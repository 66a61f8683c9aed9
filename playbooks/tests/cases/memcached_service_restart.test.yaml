defaults:
  service: { name: memcached, unit: memcached.service }
  facts:
    service: { can_restart: true, is_running: false, names: [memcached], pids: [], is_suspended: false }
    unit: { name: memcached.service, is_active: false, is_changing: false }
    cause: { kind: crashed }

cases:
  - name: restarts after a crash
    expect: { outcome: runs, steps: [restart] }

  - name: keeps the cache of a server that is only paused
    facts: { service: { is_running: true, is_suspended: true }, unit: { is_active: true }, cause: { kind: hung } }
    expect: { outcome: declines, because: is_not_paused }
