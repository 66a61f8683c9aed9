metadata:
  name: k8s_node_pressure_evict
  version: "2.1.0"
  summary: Evict movable pods from a node under pressure, delete its failed pods, and uncordon it afterwards.
  description: >
    A Kubernetes node is under pressure: MemoryPressure, DiskPressure or PIDPressure is True, the eviction manager is
    "attempting to reclaim", pods are Evicted with "The node was low on resource". Cordons the node, moves the pods that
    are marked as movable to other nodes, takes away the remains of evicted ones, and opens the node again once the
    pressure has passed.
  tags: [kubernetes, node, pressure, eviction]
  impact: change
  idempotent: true
  services: [kubernetes]
  aliases: [openshift, k3s]
  not_when: [kubelet stopped posting node status, oomkilled]
  signature:
    series:
      - { metric: kube_node_status_condition, direction: above }
      - { metric: "kubelet_evictions*", direction: above }
      - { metric: kube_pod_status_reason, direction: above }
    events:
      - { kind: kubernetes, name: [MemoryPressure, DiskPressure, PIDPressure] }
      - { kind: alert, labels: "*condition=*Pressure*node=*" }
    logs:
      - "eviction manager: attempting to reclaim"
      - "the node was low on resource"
      - "node has condition: \\[?(memory|disk|pid)pressure"
  max_route: ask
  scope: custom:kubernetes_nodes
  max_duration: 25m
  proof: proven
  references:
    - https://kubernetes.io/docs/concepts/scheduling-eviction/node-pressure-eviction/

parameters:
  cluster:
    type: text_list
    description: The options with which kubectl connects to the cluster.
    from: service.kubectl_options
    default: ["--kubeconfig=/etc/kubernetes/admin.conf"]
  node:
    type: text
    description: The node under pressure.
    from: incident.labels.node
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"
  pressure:
    type: text
    description: The node condition that reports the pressure.
    from: incident.labels.condition
    default: MemoryPressure
    one_of: [MemoryPressure, DiskPressure, PIDPressure]
  movable:
    type: text
    description: The label selector of pods that may be moved at any time.
    from: service.movable_pods
    default: "hale.dev/movable=true"
    pattern: "[A-Za-z0-9_./-]+=[A-Za-z0-9_.-]+"

diagnose:
  - name: under_pressure
    type: command
    argv: [kubectl, "${params.cluster}", get, node, "${params.node}", -o,
      'jsonpath={.status.conditions[?(@.type=="${params.pressure}")].status}']
    expect: result.stdout == 'True'
    timeout: 7s

pre_execution_checks:
  - use: severity_warrants_action
  - name: still_under_pressure
    type: command
    argv: [kubectl, "${params.cluster}", get, node, "${params.node}", -o,
      'jsonpath={.status.conditions[?(@.type=="${params.pressure}")].status}']
    expect: result.stdout == 'True'
    timeout: 20s
  - name: not_cordoned
    type: command
    argv: [kubectl, "${params.cluster}", get, node, "${params.node}", -o, "jsonpath={.spec.unschedulable}"]
    expect: result.stdout != 'true'
    timeout: 20s
    fail_action: escalate
    reason: An operator who cordoned the node may be working on it.
  - use: k8s_may_write
    with:
      cluster: "${params.cluster}"
      resource: "nodes/${params.node}"
  - name: movable
    type: command
    argv: [kubectl, "${params.cluster}", get, pods, --all-namespaces, "--field-selector=spec.nodeName=${params.node}",
      "--selector=${params.movable}", -o, name]
    timeout: 20s
  - name: failed
    type: command
    argv: [kubectl, "${params.cluster}", get, pods, --all-namespaces,
      "--field-selector=spec.nodeName=${params.node},status.phase=Failed", -o, name]
    expect: result.stdout != '' || checks.movable.stdout != ''
    timeout: 20s
    fail_action: escalate
    reason: The node has no pod that is marked as movable and no failed pod, so nothing would be freed.

steps:
  - name: evict_movable_pods
    type: command
    argv: [kubectl, "${params.cluster}", drain, "${params.node}", "--pod-selector=${params.movable}",
      --ignore-daemonsets, --timeout=5m]
    timeout: 6m
    reason: The drain cordons the node and respects disruption budgets.
  - name: delete_failed_pods
    type: command
    when: checks.failed.stdout != ''
    argv: [kubectl, "${params.cluster}", delete, pods, --all-namespaces,
      "--field-selector=spec.nodeName=${params.node},status.phase=Failed", --ignore-not-found]
    timeout: 2m
    fail_action: warn
    reason: Failed pods, such as evicted ones, have no running containers, so this is only cleanup.
  - name: wait_for_relief
    type: command
    argv: [kubectl, "${params.cluster}", wait, "node/${params.node}", "--for=condition=${params.pressure}=False",
      --timeout=10m]
    timeout: 11m
    fail_action: escalate
    reason: The node should stay cordoned while the pressure lasts.
  - name: uncordon
    type: command
    argv: [kubectl, "${params.cluster}", uncordon, "${params.node}"]
    fail_action: escalate
    reason: The rollback would only repeat this command.

verification:
  - name: pressure_does_not_return
    type: command
    argv: [kubectl, "${params.cluster}", get, node, "${params.node}", -o,
      'jsonpath={.status.conditions[?(@.type=="${params.pressure}")].status}{.spec.unschedulable}']
    expect: result.stdout == 'False'
    timeout: 20s
    retries: 5
    retry_delay: 5s
    hold: 60s

rollback:
  - name: undo_cordon
    type: command
    argv: [kubectl, "${params.cluster}", uncordon, "${params.node}"]
    undoes: evict_movable_pods
