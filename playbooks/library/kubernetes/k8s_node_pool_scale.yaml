metadata:
  name: k8s_node_pool_scale
  version: "2.0.0"
  summary: Add one node to a Cluster API machine deployment, up to a cap.
  description: >
    Kubernetes has no room for pods: they stay Pending, "0/6 nodes are available: 6 Insufficient cpu" or "Insufficient
    memory", FailedScheduling repeats, KubeCPUOvercommit or a cluster capacity alert fires, and every node is healthy
    and full. Adds a node to the machine deployment of Cluster API, within a fixed cap.
  tags: [kubernetes, nodes, capacity, scheduling]
  impact: change
  idempotent: false
  services: [kubernetes]
  aliases: [openshift, k3s]
  not_when: [node affinity selector, persistentvolumeclaim unbound, nodes notready]
  signature:
    series:
      - { metric: kube_pod_status_unschedulable, direction: above }
      - { metric: scheduler_pending_pods, direction: above }
      - { metric: kube_pod_status_phase, direction: above }
    logs:
      - "nodes are available: .*insufficient (cpu|memory|pods)"
      - "kube(cpu|memory)overcommit"
      - "failedscheduling.*insufficient"
  max_route: ask
  scope: custom:kubernetes_nodes
  max_duration: 40m
  proof: linted
  references:
    - https://cluster-api.sigs.k8s.io/tasks/automated-machine-management/scaling
    - https://kubernetes.io/docs/concepts/scheduling-eviction/

parameters:
  cluster:
    type: text_list
    description: The options with which kubectl connects to the cluster.
    from: service.kubectl_options
    default: ["--kubeconfig=/etc/kubernetes/admin.conf"]
  pool_namespace:
    type: text
    description: The namespace of the machine deployment.
    from: service.machine_namespace
    default: default
    pattern: "[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?"
  pool:
    type: text
    description: The machine deployment to scale.
    from: service.machine_deployment
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"
  cap:
    type: integer
    description: The largest number of nodes in the pool.
    from: service.max_nodes
    default: 10
    min: 1
    max: 1000

diagnose:
  - name: pods_lack_resources
    type: command
    argv: [kubectl, "${params.cluster}", get, events, --all-namespaces, --field-selector=reason=FailedScheduling, -o,
      "jsonpath={.items[*].message}"]
    expect: result.stdout.contains('Insufficient')
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: pods_still_lack_resources
    type: command
    argv: [kubectl, "${params.cluster}", get, pods, --all-namespaces, --field-selector=status.phase=Pending, -o,
      'jsonpath={.items[*].status.conditions[?(@.type=="PodScheduled")].message}']
    expect: result.stdout.contains('Insufficient')
    reason: Another node does not help pods that are pending for other reasons.
  - name: pool_size
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.pool_namespace}", get, machinedeployment.cluster.x-k8s.io,
      "${params.pool}", -o, "jsonpath={.spec.replicas}"]
    expect: result.stdout.matches('^[0-9]{1,4}$') && int(result.stdout) < params.cap
    timeout: 20s
    fail_action: escalate
    reason: Growing beyond the cap is a decision about cost.

steps:
  - name: add_node
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.pool_namespace}", scale, machinedeployment.cluster.x-k8s.io,
      "${params.pool}", "--current-replicas=${checks.pool_size.stdout}",
      "--replicas=${int(checks.pool_size.stdout) + 1}"]
    reason: The command fails if the pool was scaled since the check.

verification:
  - name: node_is_ready
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.pool_namespace}", get, machinedeployment.cluster.x-k8s.io,
      "${params.pool}", -o, "jsonpath={.status.readyReplicas}"]
    expect: result.stdout.matches('^[0-9]+$') && int(result.stdout) > int(checks.pool_size.stdout)
    timeout: 20s
    retries: 60
    retry_delay: 20s
  - name: no_pod_lacks_resources
    type: command
    argv: [kubectl, "${params.cluster}", get, pods, --all-namespaces, --field-selector=status.phase=Pending, -o,
      'jsonpath={.items[*].status.conditions[?(@.type=="PodScheduled")].message}']
    expect: "!result.stdout.contains('Insufficient')"
    retries: 30
    retry_delay: 10s
    hold: 10s
    fail_action: escalate
    reason: If one node was not enough, it is kept and an operator decides about more.

rollback:
  - name: restore_pool_size
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.pool_namespace}", scale, machinedeployment.cluster.x-k8s.io,
      "${params.pool}", "--replicas=${checks.pool_size.stdout}"]
    undoes: add_node
