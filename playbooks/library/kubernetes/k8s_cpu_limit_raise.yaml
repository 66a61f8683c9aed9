metadata:
  name: k8s_cpu_limit_raise
  version: "2.1.0"
  alias_of: k8s_pod_memory_limit_raise
  replace_diagnose: true
  summary: Double the CPU limit of a throttled container and follow the rollout.
  description: >
    A Kubernetes container is throttled at its CPU limit: CPUThrottlingHigh fires, most CFS periods are throttled
    (container_cpu_cfs_throttled_periods_total), requests time out or probes fail although the node has idle cores.
    Raises the CPU limit of the container in its workload by one size and follows the rollout.
  tags: [kubernetes, cpu, throttling, limit]
  impact: change
  idempotent: false
  services: [kubernetes]
  aliases: [openshift, k3s]
  not_when: [oomkilled, node load average, insufficient cpu pending]
  signature:
    series:
      - { metric: "container_cpu_cfs_throttled_*", direction: above }
      - { metric: "*cpu_throttl*", direction: above }
    events:
      - { kind: alert, name: "*CPUThrottl*" }
    logs:
      - "cputhrottlinghigh"
      - "throttling of cpu"
  max_route: ask
  scope: service
  max_duration: 20m
  proof: linted
  references:
    - https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/
    - https://kubernetes.io/docs/reference/kubectl/generated/kubectl_set/kubectl_set_resources/

parameters:
  resource: { default: cpu }
  new_limit: { from: service.cpu_limit, default: "", pattern: "|[1-9][0-9]*m?" }

diagnose:
  - { name: node_has_idle_cpu, type: metric_check, series: system.cpu_percent, condition: value < 80.0, weight: weak }
