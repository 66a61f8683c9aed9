metadata:
  name: etcd_defrag_compact
  version: "2.0.0"
  summary: Compact and defragment an etcd cluster that is out of space, and disarm its alarm.
  description: >
    The etcd database has grown to its backend limit: "mvcc: database space exceeded", alarm:NOSPACE, writes are
    refused and etcd_mvcc_db_total_size_in_bytes is far above what is in use. Compacts history up to a revision where
    one is given, defragments each member, which blocks it for a moment, disarms the alarm and proves with a write
    that keys are accepted again. No current key is touched.
  tags: [etcd, defrag, compaction, space]
  impact: change
  idempotent: true
  proof: proven
  services: [etcd]
  not_when:
    - no leader
    - corrupt alarm
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: etcd_mvcc_db_total_size_in_bytes, direction: above }
      - { metric: etcd_debugging_mvcc_db_total_size_in_bytes, direction: above }
    logs:
      - "database space exceeded"
      - "alarm:? ?NOSPACE"
      - "NOSPACE alarm"
  scope: custom:etcd
  max_duration: 20m
  references:
    - https://etcd.io/docs/latest/op-guide/maintenance/#space-quota
    - https://etcd.io/docs/latest/op-guide/maintenance/#defragmentation

parameters:
  endpoint:
    type: text
    description: This member's client endpoint.
    from: service.endpoint
    default: http://127.0.0.1:2379
    pattern: "https?://[A-Za-z0-9.:_-]+"
  options:
    type: text_list
    description: Further options of etcdctl, such as `--cacert`, `--cert` and `--key` for TLS.
    from: service.etcdctl_options
    default: []
  compact_revision:
    type: integer
    description: Discard the history up to this revision first. 0 leaves that to auto-compaction.
    default: 0
    min: 0
    max: 9000000000000000

target: { connect: "${['--endpoints=' + params.endpoint] + params.options}" }

diagnose:
  - name: space_alarm_is_set
    type: command
    measures: true
    argv: [etcdctl, "${target.connect}", alarm, list]
    env: { ETCDCTL_API: "3" }
    expect: result.stdout.contains('NOSPACE')
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: alarms
    type: command
    argv: [etcdctl, "${target.connect}", alarm, list]
    env: { ETCDCTL_API: "3" }
    expect: result.stdout.contains('NOSPACE')
  - name: no_other_alarm_is_set
    type: condition
    condition: checks.alarms.stdout.lines().all(line, line.contains('NOSPACE'))
    fail_action: escalate
    reason: Disarming clears every alarm, including one that reports corrupt data.
  # `endpoint health` fails for every member while an alarm is set.
  - name: members
    type: command
    argv: [etcdctl, "${target.connect}", endpoint, status, --cluster, --write-out=fields]
    env: { ETCDCTL_API: "3" }
    expect_exit: [0, 1]
    timeout: 1m
  - name: all_members_follow_one_leader
    type: condition
    condition: >-
      checks.members.exit == 0 && !checks.members.stdout.contains('"Leader" : 0') &&
      size(checks.members.stdout.captures('"Leader" : ([0-9]+)').distinct()) == 1
    fail_action: escalate
    reason: A member is down or has no leader. Blocking another one could cost the cluster its quorum.

steps:
  - name: compact_history
    type: command
    when: params.compact_revision > 0
    argv: [etcdctl, "${target.connect}", compaction, "${params.compact_revision}"]
    env: { ETCDCTL_API: "3" }
    expect_exit: [0, 1]
    timeout: 5m
    reason: etcdctl exits with 1 if that revision is already compacted.
  - name: defragment
    type: command
    argv: [etcdctl, "${target.connect}", --command-timeout=120s, defrag, --cluster]
    env: { ETCDCTL_API: "3" }
    timeout: 11m
    reason: One member at a time serves no requests. Any member that stayed full would raise the alarm again.
  - name: disarm_alarm
    type: command
    argv: [etcdctl, "${target.connect}", alarm, disarm]
    env: { ETCDCTL_API: "3" }

verification:
  - name: write_succeeds
    type: command
    argv: [etcdctl, "${target.connect}", put, hale/write-probe, "1"]
    env: { ETCDCTL_API: "3" }
    expect: result.stdout.contains('OK')
    retries: 5
  - name: delete_test_key
    type: command
    argv: [etcdctl, "${target.connect}", del, hale/write-probe]
    env: { ETCDCTL_API: "3" }
    retries: 2
    fail_action: warn
  - name: space_alarm_is_cleared
    type: command
    argv: [etcdctl, "${target.connect}", alarm, list]
    env: { ETCDCTL_API: "3" }
    expect: "!result.stdout.contains('NOSPACE')"
    hold: 10s
  - name: member_is_healthy
    type: command
    argv: [etcdctl, "${target.connect}", endpoint, health]
    env: { ETCDCTL_API: "3" }
    retries: 5
    retry_delay: 2s

no_rollback_reason: Compacted history cannot be restored. etcd raises the alarm again if it runs out of space.
