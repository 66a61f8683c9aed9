metadata:
  name: containerd_restart
  version: "1.0.2"
  description: >
    containerd does not answer: "failed to dial /run/containerd/containerd.sock: context deadline
    exceeded", "connection error: desc = transport: Error while dialing", crictl and ctr hang, the
    kubelet says "container runtime is down" or "failed to create containerd task", dockerd waits
    for it. Restarts containerd; running containers are kept by their shims.
  tags: [containerd, runtime, container]
  impact: routine
  idempotent: true
  services: [containerd, docker, kubernetes]
  not_when:
    - config.toml invalid
    - no space left on device
    - pleg kubelet health
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: "kubelet_runtime_operations_errors_total", direction: above }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "containerd[.]sock"
      - "failed to create containerd task"
      - "container runtime (is down|not ready|network not ready)"
      - "unit containerd.service failed"
  scope: service
  max_duration: 5m
  proof: linted
  references:
    - https://github.com/containerd/containerd/blob/main/docs/ops.md

parameters:
  unit:
    type: text
    description: The unit of containerd, where systemd runs the host.
    from: service.unit
    default: containerd.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  socket:
    type: text
    description: Its socket.
    from: service.socket
    default: /run/containerd/containerd.sock
    pattern: "/[A-Za-z0-9_./-]+"

diagnose:
  - name: it_does_not_answer
    type: command
    argv: [timeout, "3", ctr, --address, "${params.socket}", --connect-timeout, 2s, version]
    expect_exit: [1, 124]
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
    condition: incident.severity in ['warning', 'critical']
  - name: it_really_does_not_answer
    type: command
    argv: [timeout, "10", ctr, --address, "${params.socket}", --connect-timeout, 8s, version]
    expect_exit: [1, 124]
    timeout_seconds: 15
    retries: 1
    retry_delay: 3s
    reason: One that answers is left alone.
  - name: its_disk_has_room
    type: file
    path: /var/lib/containerd/*
    operation: stat
    expect: result.used_percent == null || result.used_percent < 98.0
    fail_action: escalate
    reason: On a full disk it would not start.
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run.

steps:
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 90
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit) && has(service.restart_command)"
    argv: ["${service.restart_command}"]
    timeout_seconds: 90
    fail_action: escalate

verification:
  - name: it_answers
    type: command
    argv: [ctr, --address, "${params.socket}", --connect-timeout, 5s, version]
    timeout_seconds: 10
    retries: 30
    retry_delay: 2s
    hold: 10s
  - name: its_unit_stays_active
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    expect_state: active
    retries: 10
    retry_delay: 1s
    hold: 2s

no_rollback_reason: A restart can't be undone; containers ran on under their shims.
