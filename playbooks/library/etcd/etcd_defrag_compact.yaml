metadata:
  name: etcd_defrag_compact
  version: "2.0.0"
  summary: Compact and defragment an etcd member that is out of space, and disarm its alarm.
  description: >
    The etcd database has grown to its backend limit: "mvcc: database space exceeded", alarm:NOSPACE, writes are
    refused and etcd_mvcc_db_total_size_in_bytes is far above what is in use. Compacts history up to a revision where
    one is given, defragments this member, which blocks it for a moment, disarms the alarm and proves with a write
    that keys are accepted again. No current key is touched.
  tags: [etcd, defrag, compaction, space]
  impact: change
  idempotent: true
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
  scope: service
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
  compact_revision:
    type: integer
    description: Discard the history up to this revision first. 0 leaves that to auto-compaction.
    default: 0
    min: 0
    max: 9000000000000000

diagnose:
  - name: space_alarm_is_set
    type: command
    argv: [etcdctl, "--endpoints=${params.endpoint}", alarm, list]
    env: { ETCDCTL_API: "3" }
    expect: result.stdout.contains('NOSPACE')
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: space_alarm_is_still_set
    type: command
    argv: [etcdctl, "--endpoints=${params.endpoint}", alarm, list]
    env: { ETCDCTL_API: "3" }
    expect: result.stdout.contains('NOSPACE')

steps:
  - name: compact_history
    type: command
    when: params.compact_revision > 0
    argv: [etcdctl, "--endpoints=${params.endpoint}", compaction, "${params.compact_revision}"]
    env: { ETCDCTL_API: "3" }
    expect_exit: [0, 1]
    timeout: 5m
    reason: etcdctl exits with 1 if that revision is already compacted.
  - name: defragment
    type: command
    argv: [etcdctl, "--endpoints=${params.endpoint}", --command-timeout=120s, defrag]
    env: { ETCDCTL_API: "3" }
    timeout: 3m
    reason: The member serves no requests meanwhile.
  - name: disarm_alarm
    type: command
    argv: [etcdctl, "--endpoints=${params.endpoint}", alarm, disarm]
    env: { ETCDCTL_API: "3" }

verification:
  - name: write_succeeds
    type: command
    argv: [etcdctl, "--endpoints=${params.endpoint}", put, hale/write-probe, "1"]
    env: { ETCDCTL_API: "3" }
    expect: result.stdout.contains('OK')
    retries: 5
  - name: delete_test_key
    type: command
    argv: [etcdctl, "--endpoints=${params.endpoint}", del, hale/write-probe]
    env: { ETCDCTL_API: "3" }
    retries: 2
    fail_action: warn
  - name: space_alarm_is_cleared
    type: command
    argv: [etcdctl, "--endpoints=${params.endpoint}", alarm, list]
    env: { ETCDCTL_API: "3" }
    expect: "!result.stdout.contains('NOSPACE')"
    hold: 10s
  - name: member_is_healthy
    type: command
    argv: [etcdctl, "--endpoints=${params.endpoint}", endpoint, health]
    env: { ETCDCTL_API: "3" }
    retries: 5
    retry_delay: 2s

no_rollback_reason: Compacted history cannot be restored. etcd raises the alarm again if it runs out of space.
