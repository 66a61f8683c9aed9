defaults:
  service: { name: unbound, unit: unbound.service }
  facts:
    service: { can_restart: true, is_running: false, names: [unbound] }
    unit: { name: unbound.service, is_active: false, is_changing: false }
    cause: { kind: crashed }

cases:
  - name: starts a resolver that has exited
    expect: { outcome: runs, steps: [restart] }

  - name: restarts the host's resolver if it listens and does not respond
    facts:
      service: { is_running: true }
      unit: { is_active: true }
      cause: { kind: hung }
      dns: { responds: false, is_used_by_host: true }
    expect: { outcome: runs, steps: [restart] }

  - name: keeps the cache of a resolver whose upstream servers are down
    facts:
      service: { is_running: true }
      unit: { is_active: true }
      cause: { kind: hung }
      dns: { responds: true, is_used_by_host: true, upstream: down }
    expect: { outcome: declines, because: does_not_respond }

  - name: does not compete for port 53 with another resolver
    facts: { cause: { kind: port_in_use }, unit: { signal: 0 } }
    expect: { outcome: declines, because: does_not_listen }
