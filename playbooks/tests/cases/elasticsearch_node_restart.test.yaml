defaults:
  service: { name: elasticsearch, unit: elasticsearch.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: elasticsearch.service, is_active: false, is_changing: false }
    cause: { kind: crashed }
  results: { is_out_of_the_cluster: { exit: 7, stderr: Failed to connect } }

cases:
  - name: restarts a node that refuses connections
    expect: { outcome: runs, steps: [restart] }

  - name: keeps a node that is a member of its cluster
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: hung } }
    results: { is_out_of_the_cluster: { exit: 0, stderr: "" } }
    expect: { outcome: declines, because: is_out_of_the_cluster }

  - name: does not take a missing password for an outage
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: hung } }
    results: { is_out_of_the_cluster: { exit: 22, stderr: "The requested URL returned error: 401" } }
    expect: { outcome: declines, because: is_out_of_the_cluster }
