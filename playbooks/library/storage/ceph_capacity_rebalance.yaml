metadata:
  name: ceph_capacity_rebalance
  version: "1.0.0"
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
    description: An OSD fuller than this share of the mean is lowered.
    default: 115
    min: 105
    max: 150
  max_osds:
    type: integer
    description: At most so many at a time.
    default: 4
    min: 1
    max: 32

diagnose:
  - name: some_are_nearly_full
    type: command
    argv: [ceph, --connect-timeout, "4", health, detail]
    expect: "result.stdout.matches('OSD_(NEARFULL|BACKFILLFULL)') && !result.stdout.contains('OSD_FULL')"
    timeout: 3500ms

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: "incident.severity in ['warning', 'critical']"
  - name: nothing_is_full_and_all_are_there
    type: command
    argv: [ceph, --connect-timeout, "10", health, detail]
    expect: "result.stdout.matches('OSD_(NEARFULL|BACKFILLFULL)') && !result.stdout.contains('OSD_FULL') && !result.stdout.contains('OSD_DOWN') && !result.stdout.contains('POOL_FULL')"
    timeout: 20s
    fail_action: escalate
  - name: what_it_would_do
    type: command
    argv: [ceph, osd, test-reweight-by-utilization, "${params.overload_percent}", "0.05", "${params.max_osds}"]
    timeout: 30s
    fail_action: escalate

steps:
  - name: lower_the_fullest
    type: command
    argv: [ceph, osd, reweight-by-utilization, "${params.overload_percent}", "0.05", "${params.max_osds}"]
    timeout: 1m
    fail_action: escalate
    reason: By at most 0.05 each, so that little data moves at a time.

verification:
  - name: nothing_is_full
    type: command
    argv: [ceph, --connect-timeout, "10", health, detail]
    expect: "!result.stdout.contains('OSD_FULL') && !result.stdout.contains('PG_AVAILABILITY')"
    timeout: 20s
    hold: 1m

no_rollback_reason: Weights can be raised again by `ceph osd reweight`; data that moved stays where it is.
