metadata:
  name: k8s_kubelet_restart
  version: "1.0.1"
  description: >
    The kubelet on this node is down or stuck: its health endpoint on port 10248 refuses or fails,
    "PLEG is not healthy", "container runtime is down", "skipping pod synchronization", the node turns
    NotReady or its pods are neither started nor ended, while the container runtime answers. Restarts
    the kubelet; running containers are not touched.
  tags: [kubernetes, kubelet, node]
  impact: routine
  idempotent: true
  services: [kubelet, kubernetes]
  aliases: [k3s]
  not_when:
    - containerd socket refused
    - certificate has expired
    - kube-apiserver down
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: "kubelet_pleg_*", direction: above }
      - { metric: kube_node_status_condition }
    logs:
      - "pleg is not healthy"
      - "skipping pod synchronization"
      - "kubelet(down|podstartuplatencyhigh|pleg)"
      - "unit kubelet.service failed"
  scope: service
  max_duration: 5m
  proof: linted
  references:
    - https://kubernetes.io/docs/reference/command-line-tools-reference/kubelet/
    - https://kubernetes.io/docs/tasks/debug/debug-cluster/

parameters:
  unit:
    type: text
    description: The unit of the kubelet, where systemd runs the host.
    from: service.unit
    default: kubelet.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  health_url:
    type: text
    description: Its health endpoint.
    from: service.health_url
    default: http://127.0.0.1:10248/healthz
    pattern: "https?://[A-Za-z0-9.:/_-]+"

diagnose:
  - name: the_runtime_answers
    type: command
    argv: [crictl, --timeout, 3s, version]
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
  - name: the_runtime_is_up
    type: command
    argv: [crictl, --timeout, 10s, version]
    timeout_seconds: 15
    fail_action: escalate
    reason: Without its runtime the kubelet can't do better after a restart.
  - name: it_is_not_well
    type: command
    argv: [curl, --silent, --insecure, --output, /dev/null, --max-time, "5", --write-out, "%{http_code}", "${params.health_url}"]
    expect_exit: [0, 7, 28, 52, 56]
    expect: result.stdout != '200' || incident.events.exists(e, e.message.matches('PLEG is not healthy|[Ss]kipping pod synchronization'))
    timeout_seconds: 8
    reason: One that is healthy and complains of nothing is left alone.
  - name: its_disk_lets_it_start
    type: file
    path: /var/lib/kubelet/config.yaml
    operation: stat
    expect: result.exists && result.used_percent < 99.0
    fail_action: escalate
    reason: On a full disk it fails again.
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
  - name: it_is_healthy
    type: http_check
    url: ${params.health_url}
    expect_body: ok
    timeout_seconds: 5
    retries: 40
    retry_delay: 1s
    hold: 15s
  - name: its_unit_stays_active
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    expect_state: active
    retries: 10
    retry_delay: 1s
    hold: 2s

no_rollback_reason: A restart can't be undone; containers go on running meanwhile.
