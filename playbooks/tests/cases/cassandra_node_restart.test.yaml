defaults:
  service: { name: cassandra, unit: cassandra.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: cassandra.service, is_active: false, is_changing: false }
    cause: { kind: crashed }
  results: { serves_no_cql: { exit: 1, stdout: "" } }

cases:
  - name: restarts a node that nodetool cannot reach
    expect: { outcome: runs, steps: [restart] }

  - name: restarts a node whose native transport has stopped
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: hung } }
    results: { serves_no_cql: { exit: 0, stdout: not running } }
    expect: { outcome: runs, steps: [restart] }

  - name: keeps a node that serves clients in the ring
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: hung } }
    results: { serves_no_cql: { exit: 0, stdout: running } }
    expect: { outcome: declines, because: serves_no_cql }
