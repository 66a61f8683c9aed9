metadata:
  name: oom_killed_service_restart
  version: "1.0.2"
  description: >
    The kernel's OOM killer took a service: "Out of memory: Killed process 4711 (java)", "Memory
    cgroup out of memory", "oom-kill:constraint=CONSTRAINT_MEMCG", "A process of this unit has been
    killed by the OOM killer", "systemd unit shop.service failed: result oom-kill"; the service is
    down and memory is free again. Checks that memory suffices now, clears the failure and starts the
    service.
  tags: [memory, oom, killed, restart]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - memory is still short
    - OOM command not allowed
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: node_vmstat_oom_kill, direction: above }
      - { metric: check.state, direction: above }
    logs:
      - "killed process [0-9]+ \\("
      - "oom-kill(:constraint)?"
      - "memory cgroup out of memory|out of memory: kill(ed)? process"
      - "killed by the OOM killer|result oom-kill|OOM killed"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://docs.kernel.org/admin-guide/mm/concepts.html#oom-killer
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.service.html#OOMPolicy=

parameters:
  unit:
    type: text
    description: The unit that failed, that of the service or the one that systemd told of.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  memory_below:
    type: number
    description: Percent of memory in use that leaves room for it to start.
    default: 85.0
    min: 10
    max: 99

diagnose:
  - name: its_unit_was_killed
    measures: true
    type: systemd_unit
    unit: ${params.unit}
    expect: >-
      result.active_state in ['failed', 'inactive', 'activating'] && result.result in ['oom-kill', 'signal']
      ? (result.result == 'oom-kill' ? true : null) : false
    reason: Whoever kills it by hand ends it by the same signal.
  - name: memory_is_free_again
    type: metric_check
    series: system.memory_percent
    condition: value < 85.0
    weight: weak
  - name: it_was_sigkill
    type: command
    argv: [systemctl, show, --property=ExecMainStatus, --value, "${params.unit}"]
    expect: "result.stdout == '9' ? null : false"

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
    condition: incident.severity in ['warning', 'critical']
  - name: memory_suffices
    type: metric_check
    series: system.memory_percent
    condition: value < params.memory_below
    fail_action: wait
    max_wait: 2m
    reason: Started into the same shortage it would be killed again.
  - name: it_is_down
    type: systemd_unit
    unit: ${params.unit}
    expect: result.active_state in ['failed', 'inactive']
    reason: What systemd has started again already needs nothing.
  - name: it_is_no_loop
    type: condition
    condition: incident.recurrence <= 10
    fail_action: escalate
    reason: A service that is killed again and again needs more memory or less to do.

steps:
  - name: forget_the_failure
    type: systemd_unit
    unit: ${params.unit}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: warn
  - name: start_it
    type: systemd_unit
    unit: ${params.unit}
    operation: start
    expect_state: active
    timeout_seconds: 120
    fail_action: escalate

verification:
  - name: it_stays_active
    type: systemd_unit
    unit: ${params.unit}
    expect_state: active
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 60
    retry_delay: 1s
    hold: 2s
  - name: memory_still_suffices
    type: metric_check
    series: system.memory_percent
    condition: value < 95.0
    fail_action: warn

no_rollback_reason: The service was down; if it is killed again it stays down and a person is told.
