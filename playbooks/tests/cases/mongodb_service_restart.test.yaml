defaults:
  service: { name: mongodb, unit: mongod.service }
  facts:
    service: { can_restart: true, is_running: false, names: [mongodb], pids: [], is_suspended: false }
    unit: { name: mongod.service, is_active: false, is_changing: false }
    cause: { kind: crashed }

cases:
  - name: starts a server that crashed
    expect: { outcome: runs, steps: [restart] }

  - name: does not end a server that is still flushing its data
    facts: { service: { pids: [812] } }
    expect: { outcome: declines, because: server_has_exited }

  - name: does not start on damaged data
    facts: { cause: { kind: data_corrupt } }
    expect: { outcome: declines, because: cause_is_treatable }
