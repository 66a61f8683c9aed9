metadata:
  name: ceph_capacity_rebalance
  version: "2.0.0"
  summary: Lower the weights of the fullest Ceph OSDs by a small step.
  description: >
    Single Ceph OSDs fill up while others have room: OSD_NEARFULL, OSD_BACKFILLFULL, "nearfull osd(s)",
    utilization of the OSDs is uneven. Once a person agrees, looks at what a reweight by utilization
    would do, lowers the weight of the fullest OSDs by small steps and checks that no OSD is full.
  tags: [ceph, osd, nearfull, capacity, rebalance]
  impact: change
  idempotent: true
  services: [ceph]
  not_when:
    - the whole cluster is nearly full
    - an OSD is full and writes are blocked
  signature:
    series:
      - { metric: "ceph_osd_utilization*", direction: above }
      - { metric: "ceph_osd_stat_bytes_used*", direction: above }
      - { metric: "ceph_health_status*", direction: above }
      - { metric: "ceph_health_detail*", direction: above }
      - { metric: check.state, direction: above }
    logs:
      - "OSD_(NEARFULL|BACKFILLFULL)"
      - "near ?full osd"
  max_route: ask
  scope: service
  max_duration: 30m
  references:
    - https://docs.ceph.com/en/latest/rados/operations/control/
    - https://docs.ceph.com/en/latest/rados/operations/health-checks/

parameters:
  overload_percent:
    type: integer
    description: The utilization, in percent of the mean, above which an OSD is reweighted.
    default: 115
    min: 105
    max: 150
  max_osds:
    type: integer
    description: The most OSDs to reweight in one run.
    default: 4
    min: 1
    max: 32

diagnose:
  - name: osds_are_nearly_full
    type: command
    argv: [ceph, --connect-timeout, "4", health, detail]
    expect: "result.stdout.matches('OSD_(NEARFULL|BACKFILLFULL)') && !result.stdout.contains('OSD_FULL')"
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: no_osd_is_full_or_down
    type: command
    argv: [ceph, --connect-timeout, "10", health, detail]
    expect: >-
      result.stdout.matches('OSD_(NEARFULL|BACKFILLFULL)') && !result.stdout.matches('OSD_FULL|OSD_DOWN|POOL_FULL')
    timeout: 20s
    fail_action: escalate
  - name: dry_run_succeeds
    type: command
    argv: [ceph, osd, test-reweight-by-utilization, "${params.overload_percent}", "0.05", "${params.max_osds}"]
    timeout: 30s
    fail_action: escalate

steps:
  - name: reweight
    type: command
    argv: [ceph, osd, reweight-by-utilization, "${params.overload_percent}", "0.05", "${params.max_osds}"]
    timeout: 1m
    fail_action: escalate
    reason: A change of at most 0.05 per OSD limits the data that moves.

verification:
  - name: cluster_stays_available
    type: command
    argv: [ceph, --connect-timeout, "10", health, detail]
    expect: "!result.stdout.contains('OSD_FULL') && !result.stdout.contains('PG_AVAILABILITY')"
    timeout: 20s
    hold: 1m

no_rollback_reason: Restoring the weights would move the data a second time. Use `ceph osd reweight` if that is needed.
