metadata:
  name: ceph_osd_recover
  version: "2.0.0"
  summary: Start a Ceph OSD that is down, with `noout` set meanwhile.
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
    description: The ID of the OSD.
    from: service.osd
    pattern: "[0-9]{1,6}"

diagnose:
  - name: daemon_is_down
    type: systemd_unit
    unit: ceph-osd@${params.osd}.service
    expect: result.active_state != 'active'
  - name: cluster_reports_osd_down
    type: command
    argv: [ceph, --connect-timeout, "4", health, detail]
    expect: result.stdout.contains('OSD_DOWN') && !result.stdout.contains('PG_AVAILABILITY')
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: cluster_is_available
    type: command
    argv: [ceph, --connect-timeout, "10", health, detail]
    expect: result.stdout.contains('OSD_DOWN') && !result.stdout.matches('PG_AVAILABILITY|OSD_FULL')
    timeout: 20s
    fail_action: escalate
    reason: Inactive placement groups or a full OSD need an operator.
  - name: noout_is_not_set
    type: command
    argv: [ceph, --connect-timeout, "10", osd, dump, --format, plain]
    expect: "!result.stdout.matches('(?m)^flags .*noout')"
    timeout: 20s
    fail_action: escalate
    reason: An operator set the flag for maintenance, and this playbook would clear it.

steps:
  - name: set_noout
    type: command
    argv: [ceph, osd, set, noout]
    timeout: 30s
  - name: reset_failed
    type: systemd_unit
    unit: ceph-osd@${params.osd}.service
    operation: reset_failed
    timeout: 30s
    fail_action: warn
  - name: start_osd
    type: systemd_unit
    unit: ceph-osd@${params.osd}.service
    operation: start
    expect_state: active
    timeout: 3m
  - name: unset_noout
    type: command
    argv: [ceph, osd, unset, noout]
    timeout: 30s

verification:
  - name: osd_is_up
    type: command
    argv: [ceph, osd, dump, --format, plain]
    expect: "result.stdout.matches('(?m)^osd\\\\.' + params.osd + ' up +in ')"
    timeout: 30s
    retries: 30
    retry_delay: 5s
    hold: 30s

rollback:
  - name: clear_noout
    type: command
    argv: [ceph, osd, unset, noout]
    undoes: set_noout
    timeout: 30s
