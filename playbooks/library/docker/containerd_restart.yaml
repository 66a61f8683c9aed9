metadata:
  name: containerd_restart
  version: "2.0.0"
  alias_of: service_restart
  remedy: other
  replace_diagnose: true
  summary: Restart containerd after it crashed or stopped responding. Containers keep running.
  description: >
    containerd does not answer: "failed to dial /run/containerd/containerd.sock: context deadline
    exceeded", "connection error: desc = transport: Error while dialing", crictl and ctr hang, the
    kubelet says "container runtime is down" or "failed to create containerd task", dockerd waits
    for it. Restarts containerd; running containers are kept by their shims.
  tags: [containerd, runtime, container, restart]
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
    events:
      - { kind: unit_failed, unit: containerd.service }
    logs:
      - "containerd[.]sock"
      - "failed to create containerd task"
      - "container runtime (is down|not ready|network not ready)"
  max_duration: 5m
  proof: linted
  references:
    - https://github.com/containerd/containerd/blob/main/docs/ops.md

parameters:
  # Without a health check, only the probe below shows that it hangs.
  causes: { default: [crashed, hung, stopped, none] }
  unit:
    type: text
    description: The unit of containerd.
    from: "service.unit.contains('containerd') ? service.unit : 'containerd.service'"
    default: containerd.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  socket:
    type: text
    description: The socket of containerd.
    from: service.socket
    default: /run/containerd/containerd.sock
    pattern: "/[A-Za-z0-9_./-]+"

target:
  unit: ${params.unit}
  data_dir: /var/lib/containerd

diagnose:
  - { name: is_not_a_container, type: condition, when: has(service.container), condition: "false" }
  - name: does_not_respond
    type: command
    when: "!has(service.container)"
    measures: true
    argv: [timeout, "3", ctr, --address, "${params.socket}", version]
    expect_exit: [1, 124]
    timeout: 4s
  # This can only contradict the playbook, because `causes` includes states that are no fault.
  - name: cause_is_treatable
    type: condition
    when: "!(facts.cause.kind in params.causes) && facts.cause.kind != 'starting'"
    condition: facts.cause.kind in params.causes

pre_execution_checks:
  - use: service_is_product
    with: { names: "containerd|docker|kube" }
  - name: service_is_not_a_container
    type: condition
    condition: "!has(service.container)"
    reason: The fault of one container does not call for a restart of its engine.
  - name: still_does_not_respond
    type: command
    argv: [timeout, "10", ctr, --address, "${params.socket}", version]
    expect_exit: [1, 124]

verification:
  - name: responds
    type: command
    argv: [ctr, --address, "${params.socket}", version]
    retries: 30
    retry_delay: 2s
    hold: 10s
