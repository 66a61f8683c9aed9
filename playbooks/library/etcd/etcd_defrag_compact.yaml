metadata:
  name: etcd_defrag_compact
  version: "1.0.1"
  description: >
    The etcd database has grown to its backend limit: "mvcc: database space exceeded",
    alarm:NOSPACE, writes are refused and etcd_mvcc_db_total_size_in_bytes is far above what is
    in use. Compacts history up to a revision where one is given, defragments this member, which
    blocks it for a moment, disarms the alarm and proves with a write that keys are accepted
    again. No current key is touched.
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
    description: This member's own client endpoint.
    from: service.endpoint
    default: http://127.0.0.1:2379
    pattern: "https?://[A-Za-z0-9.:_-]+"
  compact_revision:
    type: integer
    description: History up to this revision is given up first. 0 leaves that to auto-compaction.
    default: 0
    min: 0
    max: 9000000000000000

diagnose:
  - name: its_space_alarm_is_set
    type: command
    argv: [etcdctl, "--endpoints=${params.endpoint}", alarm, list]
    env: { ETCDCTL_API: "3" }
    expect: result.stdout.contains('NOSPACE')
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
  - name: its_space_alarm_is_set_now
    type: command
    argv: [etcdctl, "--endpoints=${params.endpoint}", alarm, list]
    env: { ETCDCTL_API: "3" }
    expect: result.stdout.contains('NOSPACE')
    timeout_seconds: 15
    reason: Defragmentation blocks the member; it is not done for nothing.

steps:
  - name: give_up_old_history
    type: command
    when: params.compact_revision > 0
    argv: [etcdctl, "--endpoints=${params.endpoint}", compaction, "${params.compact_revision}"]
    env: { ETCDCTL_API: "3" }
    expect_exit: [0, 1]
    timeout: 5m
    fail_action: escalate
    reason: It ends with 1 where that revision has been compacted already.
  - name: defragment
    type: command
    argv: [etcdctl, "--endpoints=${params.endpoint}", "--command-timeout=120s", defrag]
    env: { ETCDCTL_API: "3" }
    timeout: 3m
    fail_action: escalate
  - name: disarm_the_alarm
    type: command
    argv: [etcdctl, "--endpoints=${params.endpoint}", alarm, disarm]
    env: { ETCDCTL_API: "3" }
    timeout_seconds: 15
    fail_action: escalate

verification:
  - name: a_write_succeeds
    type: command
    argv: [etcdctl, "--endpoints=${params.endpoint}", put, "hale/write-probe", "1"]
    env: { ETCDCTL_API: "3" }
    expect: result.stdout.contains('OK')
    timeout_seconds: 15
    retries: 5
    retry_delay: 1s
  - name: the_probe_is_taken_away
    type: command
    argv: [etcdctl, "--endpoints=${params.endpoint}", del, "hale/write-probe"]
    env: { ETCDCTL_API: "3" }
    timeout_seconds: 15
    retries: 2
    fail_action: warn
  - name: no_alarm_is_left
    type: command
    argv: [etcdctl, "--endpoints=${params.endpoint}", alarm, list]
    env: { ETCDCTL_API: "3" }
    expect: "!result.stdout.contains('NOSPACE')"
    timeout_seconds: 15
    hold: 10s
  - name: it_is_healthy
    type: command
    argv: [etcdctl, "--endpoints=${params.endpoint}", endpoint, health]
    env: { ETCDCTL_API: "3" }
    timeout_seconds: 15
    retries: 5
    retry_delay: 2s

no_rollback_reason: Old history and free pages are not needed for anything that is current.
