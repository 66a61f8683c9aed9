metadata:
  name: ceph_osd_recover
  version: "1.0.1"
  description: >
    A Ceph OSD of this host is down while the cluster still has enough replicas: OSD_DOWN, "1 osds
    down", degraded placement groups, the ceph-osd daemon crashed or was killed. Keeps the cluster
    from moving data for the time being, starts the daemon again and checks that it is up and in.
  tags: [ceph, osd, down, restart]
  impact: change
  idempotent: true
  services: [ceph]
  not_when:
    - several OSDs on different hosts are down
    - the OSD's device reports medium errors
    - placement groups are inactive
  signature:
    series:
      - { metric: "ceph_osd_up*", direction: below }
      - { metric: "ceph_health_status*", direction: above }
      - { metric: "ceph_health_detail*", direction: above }
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
    logs:
      - "OSD_DOWN"
      - "osd\\.[0-9]+ .*(down|failed|reported failed|marked down)"
      - "ceph-osd@?[0-9]*.*(failed|killed|exited)"
  max_route: execute
  scope: service
  max_duration: 15m
  references:
    - https://docs.ceph.com/en/latest/rados/troubleshooting/troubleshooting-osd/

parameters:
  osd:
    type: text
    description: The number of the OSD.
    from: service.osd
    pattern: "[0-9]{1,6}"

diagnose:
  - name: its_daemon_does_not_run
    type: systemd_unit
    unit: ceph-osd@${params.osd}.service
    expect: result.active_state != 'active'
  - name: the_cluster_says_so
    type: command
    argv: [ceph, --connect-timeout, "4", health, detail]
    expect: result.stdout.contains('OSD_DOWN') && !result.stdout.contains('PG_AVAILABILITY')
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
  - name: the_monitors_answer
    type: command
    argv: [ceph, --connect-timeout, "10", health, detail]
    expect: result.stdout.contains('OSD_DOWN') && !result.stdout.contains('PG_AVAILABILITY') && !result.stdout.contains('OSD_FULL')
    timeout: 20s
    fail_action: escalate
    reason: With inactive placement groups or a full OSD a person decides.
  - name: nobody_set_noout
    type: command
    argv: [ceph, --connect-timeout, "10", osd, dump, --format, plain]
    expect: "!result.stdout.matches('(?m)^flags .*noout')"
    timeout: 20s
    fail_action: escalate
    reason: Whoever set it works on the cluster, and it would be taken away at the end.

steps:
  - name: hold_the_data_where_it_is
    type: command
    argv: [ceph, osd, set, noout]
    timeout: 30s
  - name: forget_its_failures
    type: systemd_unit
    unit: ceph-osd@${params.osd}.service
    operation: reset_failed
    timeout: 30s
    fail_action: warn
  - name: start_it
    type: systemd_unit
    unit: ceph-osd@${params.osd}.service
    operation: start
    expect_state: active
    timeout: 3m
  - name: let_data_move_again
    type: command
    argv: [ceph, osd, unset, noout]
    timeout: 30s

verification:
  - name: it_is_up
    type: command
    argv: [ceph, osd, dump, --format, plain]
    expect: "result.stdout.matches('(?m)^osd\\\\.' + params.osd + ' up +in ')"
    timeout: 30s
    retries: 30
    retry_delay: 5s
    hold: 30s

rollback:
  - name: do_not_leave_the_flag
    type: command
    argv: [ceph, osd, unset, noout]
    undoes: hold_the_data_where_it_is
    timeout: 30s
