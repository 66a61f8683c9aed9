defaults:
  service: { name: postgresql, unit: postgresql@15-main.service }
  facts:
    service: { can_restart: true, is_running: false, names: [postgresql], pids: [], is_suspended: false }
    unit: { name: postgresql@15-main.service, is_active: false, is_changing: false, sub_state: failed }
    cause: { kind: crashed }
    postgres: { is_target: true, state: refused }

cases:
  - name: starts a server that crashed
    expect: { outcome: runs, steps: [restart] }

  - name: does not interrupt crash recovery
    facts:
      service: { is_running: true }
      unit: { is_active: true }
      cause: { kind: hung }
      postgres: { state: starting }
    expect: { outcome: declines, because: refuses_connections }

  - name: does not start a primary that its cluster manager may have fenced
    results: { no_cluster_manager_runs: { count: 1 } }
    expect: { outcome: declines, because: no_cluster_manager_runs }

  - name: does not start while pg_rewind rewrites its files
    results: { no_tool_rewrites_its_files: { count: 1 } }
    expect: { outcome: declines, because: no_tool_rewrites_its_files }

  - name: does not start on a restore that is incomplete
    results: { no_restore_is_running: { count: 1 } }
    expect: { outcome: declines, because: no_restore_is_running }

  - name: does not restart the other clusters through their common unit
    service: { unit: postgresql.service }
    facts: { unit: { name: postgresql.service, sub_state: exited } }
    results: { no_other_cluster_runs: { count: 6 } }
    expect: { outcome: declines, because: no_other_cluster_runs }
