defaults:
  service: { name: etcd, unit: etcd.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: etcd.service, is_active: false, is_changing: false }
    cause: { kind: crashed }
  results: { member_is_unhealthy: { exit: 1 } }

cases:
  - name: restarts a member that is down
    expect: { outcome: runs, steps: [restart] }

  - name: does not risk the quorum by restarting a healthy member
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: hung } }
    results: { member_is_unhealthy: { exit: 0 } }
    expect: { outcome: declines, because: member_is_unhealthy }
