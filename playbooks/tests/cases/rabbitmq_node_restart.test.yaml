defaults:
  service: { name: rabbitmq, unit: rabbitmq-server.service }
  facts:
    service: { can_restart: true, is_running: false, names: [rabbitmq], pids: [], is_suspended: false }
    unit: { name: rabbitmq-server.service, is_active: false, is_changing: false }
    cause: { kind: crashed }

cases:
  - name: starts a node whose runtime has exited
    expect: { outcome: runs, steps: [restart] }

  - name: leaves a node alone whose application was stopped
    facts: { service: { is_running: true }, unit: { is_active: true, sub_state: running }, cause: { kind: stopped } }
    expect: { outcome: declines, because: runtime_has_exited }

  - name: does not start a node during a change of the cluster
    results: { no_cluster_operation_runs: { count: 1 } }
    expect: { outcome: declines, because: no_cluster_operation_runs }
