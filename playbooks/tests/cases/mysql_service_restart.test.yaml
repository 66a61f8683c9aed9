defaults:
  service: { name: mariadb, unit: mariadb.service }
  facts:
    service: { can_restart: true, is_running: false, names: [mysql], pids: [], is_suspended: false }
    unit: { name: mariadb.service, is_active: false, is_changing: false }
    cause: { kind: crashed }
    mysql: { is_target: true, responds: false, state: refused }

cases:
  - name: restarts after a crash
    expect: { outcome: runs, steps: [restart] }

  - name: keeps the sessions of a server that is only full
    facts:
      service: { is_running: true }
      unit: { is_active: true }
      cause: { kind: hung }
      mysql: { responds: true, state: full }
    expect: { outcome: declines, because: does_not_respond }

  - name: does not restart a server that is paused for a snapshot
    facts:
      service: { is_running: true, is_suspended: true }
      unit: { is_active: true }
      cause: { kind: hung }
      mysql: { state: timeout }
    expect: { outcome: declines, because: does_not_respond }

  - name: does not end another program in its unit
    facts:
      service: { is_running: true }
      unit: { is_active: true }
      cause: { kind: hung }
      process: { name: supervisord }
    expect: { outcome: declines, because: service_is_the_server }
