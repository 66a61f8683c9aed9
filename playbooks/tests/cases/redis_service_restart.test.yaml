defaults:
  service: { name: redis, unit: redis-server.service }
  facts:
    service: { can_restart: true, is_running: false, names: [redis], pids: [], is_suspended: false }
    unit: { name: redis-server.service, is_active: false, is_changing: false }
    cause: { kind: crashed }
    redis: { is_target: true, state: refused, servers_in_data_directory: 0 }

cases:
  - name: starts a server that crashed
    expect: { outcome: runs, steps: [restart] }

  - name: does not discard the memory of a server that hangs
    facts:
      service: { is_running: true }
      unit: { is_active: true }
      cause: { kind: hung }
      redis: { state: timeout }
    expect: { outcome: declines, because: refuses_connections }

  - name: does not discard it if the server has only closed its port
    facts: { service: { is_running: true, pids: [640] }, unit: { is_active: true }, cause: { kind: hung } }
    expect: { outcome: declines, because: server_has_exited }

  - name: does not start a second server on the same files
    facts: { redis: { servers_in_data_directory: 1 } }
    expect: { outcome: declines, because: no_other_server_has_its_files }
