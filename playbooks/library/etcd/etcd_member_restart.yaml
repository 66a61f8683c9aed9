metadata:
  name: etcd_member_restart
  version: "1.1.0"
  description: >
    An etcd member is down or unhealthy: its process was killed or crashed, connection refused
    on port 2379, "endpoint is unhealthy: failed to commit proposal", health is false while the
    other members have a leader. Starts this member again by its unit or command and waits until
    it is healthy and takes part in proposals. The membership and its data directory are left as
    they are.
  tags: [etcd, member, restart, down]
  impact: routine
  idempotent: true
  services: [etcd]
  not_when:
    - no space alarm
    - majority of members is down
    - member was taken out of the cluster
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: check.state, direction: above }
      - { metric: etcd_server_has_leader, direction: below }
      - { metric: etcd_up, direction: below }
    logs:
      - "is unhealthy: failed to commit proposal"
      - "health check .* of etcd.* fails: (connection refused|no answer|its process)"
      - "etcd.*(failed: (result )?(signal|exit-code|core-dump)|main process exited)"
      - "dial tcp .*:2379: .*connection refused"
  scope: service
  max_duration: 5m
  references:
    - https://etcd.io/docs/latest/op-guide/maintenance/
    - https://etcd.io/docs/latest/op-guide/failures/

parameters:
  endpoint:
    type: text
    description: This member's own client endpoint.
    from: service.endpoint
    default: http://127.0.0.1:2379
    pattern: "https?://[A-Za-z0-9.:_-]+"

diagnose:
  - name: it_is_not_healthy
    type: command
    when: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(etcd)') || service.?port.orValue(0) == 2379"
    argv: [curl, -s, -m, "2", "${params.endpoint}/health"]
    expect_exit: [0, 7, 28, 52, 56]
    expect: "result.exit == 7 && !has(service.endpoint) && has(service.unit) ? null : !result.stdout.contains('true')"
    timeout: 3500ms
  - name: its_unit_is_down
    type: systemd_unit
    when: "has(service.unit) && !has(service.endpoint) && (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(etcd)')"
    unit: ${service.unit}
    expect: "result.active_state != 'active' || result.sub_state == 'exited' ? true : null"
    reason: Where its address is only the usual one, a refusal there says little of it.
  - name: it_may_open_its_files
    type: command
    when: has(service.unit)
    argv: [journalctl, --unit, "${service.unit}", --lines=50, --reverse, --since=-15min, --output=cat, --quiet, --no-pager]
    expect: "result.stdout.matches('(?i)(permission denied([^ ]| [^f]|$)|invalid permissions|(errno|errcode|error number):? 13|by owner only)') || incident.events.exists(e, e.message.matches('invalid permissions')) ? false : null"
    timeout: 3500ms
    reason: What may not open its files does not start, however often it is tried.
  - name: its_log_blames_no_permission
    type: command
    when: has(service.log_path)
    argv: [tail, "--lines=20", "${service.log_path}"]
    expect_exit: [0, 1]
    expect: "result.stdout.matches('(?i)(permission denied([^ ]| [^f]|$)|invalid permissions|(errno|errcode|error number):? 13|by owner only)') ? false : null"
    reason: Many write to a file of their own, and not to the journal, why they don't start.

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: it_is_this_software
    type: condition
    condition: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(etcd)') || service.?port.orValue(0) == 2379"
    reason: No other service is restarted for it. Configure `software` of this service if it is the one.
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: "incident.severity in ['warning', 'critical']"
  - name: there_is_a_way_to_restart
    type: condition
    condition: has(service.unit) || has(service.restart_command)
    fail_action: escalate
    reason: Configure `unit` or `restart_command` of this service.
  - name: it_is_not_on_its_way
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: >-
      !(result.active_state in ['activating', 'deactivating', 'reloading']) ||
      result.sub_state.startsWith('auto-restart') && result.restarts < 3 && !result.?crashed_on_start.orValue(true)
    timeout_seconds: 10
    fail_action: wait
    max_wait_seconds: 60
    reason: Its owner, or systemd, may be restarting it just now.
  - name: it_is_not_healthy_now
    type: command
    argv: [curl, -s, -m, "5", "${params.endpoint}/health"]
    expect_exit: [0, 7, 28, 52, 56]
    expect: "!result.stdout.contains('true')"
    timeout_seconds: 10
    reason: A healthy member is not restarted.
  - name: it_is_asked_where_it_listens
    type: systemd_unit
    when: has(service.unit) && !has(service.endpoint) && checks.it_is_not_healthy_now.exit == 7
    unit: ${service.unit}
    expect: result.active_state != 'active' || result.sub_state == 'exited'
    timeout_seconds: 10
    fail_action: escalate
    reason: It runs, maybe elsewhere than usual. Configure `endpoint` of this service.

steps:
  - name: forget_its_failures
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: warn
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout: 2m
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit)"
    argv: ["${service.restart_command}"]
    timeout: 2m
    fail_action: escalate

verification:
  - name: it_is_healthy
    type: command
    argv: [etcdctl, "--endpoints=${params.endpoint}", endpoint, health]
    env: { ETCDCTL_API: "3" }
    timeout_seconds: 15
    retries: 30
    retry_delay: 2s
    hold: 6s
  - name: its_unit_is_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
    retries: 10
    retry_delay: 1s

no_rollback_reason: A start can't be undone; if the member does not come back, a person is told.
