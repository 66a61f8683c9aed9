metadata:
  name: k8s_node_pool_scale
  version: "1.0.0"
  description: >
    Kubernetes has no room for pods: they stay Pending, "0/6 nodes are available: 6 Insufficient
    cpu" or "Insufficient memory", FailedScheduling repeats, KubeCPUOvercommit or a cluster capacity
    alert fires, and every node is healthy and full. Adds a node to the machine deployment of Cluster
    API, or by the configured command of the provider, within a fixed cap.
  tags: [kubernetes, nodes, capacity, scheduling]
  impact: change
  idempotent: false
  services: [kubernetes]
  aliases: [openshift, k3s]
  not_when:
    - node affinity selector
    - persistentvolumeclaim unbound
    - nodes notready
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
    description: How kubectl reaches the cluster.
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
    description: The machine deployment that gets a node more.
    from: service.machine_deployment
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"
  cap:
    type: integer
    description: The pool never grows beyond this.
    from: service.max_nodes
    default: 10
    min: 1
    max: 1000

diagnose:
  - name: pods_find_no_place
    type: command
    argv: [kubectl, "${params.cluster}", get, events, --all-namespaces, --field-selector=reason=FailedScheduling, -o, "jsonpath={.items[*].message}"]
    expect: result.stdout.contains('Insufficient')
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
  - name: pods_are_pending
    type: command
    argv: [kubectl, "${params.cluster}", get, pods, --all-namespaces, --field-selector=status.phase=Pending, -o, 'jsonpath={.items[*].status.conditions[?(@.type=="PodScheduled")].message}']
    expect: result.stdout.contains('Insufficient')
    timeout_seconds: 30
    reason: Pods that wait for something else are not helped by a node.
  - name: nodes_before
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.pool_namespace}", get, machinedeployment.cluster.x-k8s.io, "${params.pool}", -o, "jsonpath={.spec.replicas}"]
    expect: result.stdout.matches('^[0-9]{1,4}$') && int(result.stdout) < params.cap
    timeout_seconds: 20
    fail_action: escalate
    reason: At the cap somebody who pays for it decides.

steps:
  - name: add_a_node
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.pool_namespace}", scale, machinedeployment.cluster.x-k8s.io, "${params.pool}", "--current-replicas=${checks.nodes_before.stdout}", "--replicas=${int(checks.nodes_before.stdout) + 1}"]
    timeout_seconds: 30
    reason: Only if nobody else has scaled it meanwhile.

verification:
  - name: the_node_is_ready
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.pool_namespace}", get, machinedeployment.cluster.x-k8s.io, "${params.pool}", -o, "jsonpath={.status.readyReplicas}"]
    expect: result.stdout.matches('^[0-9]+$') && int(result.stdout) > int(checks.nodes_before.stdout)
    timeout_seconds: 20
    retries: 60
    retry_delay: 20s
  - name: nothing_waits_for_room
    type: command
    argv: [kubectl, "${params.cluster}", get, pods, --all-namespaces, --field-selector=status.phase=Pending, -o, 'jsonpath={.items[*].status.conditions[?(@.type=="PodScheduled")].message}']
    expect: "!result.stdout.contains('Insufficient')"
    timeout_seconds: 30
    retries: 30
    retry_delay: 10s
    hold: 10s
    fail_action: escalate
    reason: If one was not enough, the new node is kept and a person decides about more.

rollback:
  - name: nodes_as_before
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.pool_namespace}", scale, machinedeployment.cluster.x-k8s.io, "${params.pool}", "--replicas=${checks.nodes_before.stdout}"]
    undoes: add_a_node
    timeout_seconds: 30
