metadata:
  name: k8s_node_drain_notready
  version: "2.1.0"
  summary: Cordon and drain a node that is not ready, so that its workloads start elsewhere.
  description: >
    A Kubernetes node is NotReady: "Kubelet stopped posting node status", KubeNodeNotReady or KubeNodeUnreachable fires,
    the node's Ready condition is Unknown, and its pods hang in Terminating or answer no more while other nodes are
    fine. Cordons the node and drains it, so that its workloads start elsewhere.
  tags: [kubernetes, node, notready, drain]
  impact: change
  idempotent: true
  services: [kubernetes]
  aliases: [openshift, k3s]
  not_when: [all nodes notready, kube-apiserver down, memorypressure]
  signature:
    series: [{ metric: kube_node_status_condition }, { metric: kube_node_spec_unschedulable, direction: above }]
    events:
      - { kind: kubernetes, name: NodeNotReady }
      - { kind: alert, name: ["Kube*NodeNotReady", "Kube*NodeUnreachable"] }
    logs:
      - "kubelet stopped posting node status"
      - "node .* status is now: NodeNotReady"
      - "kubenode(notready|unreachable)"
  max_route: ask
  scope: custom:kubernetes_nodes
  max_duration: 20m
  proof: proven
  references:
    - https://kubernetes.io/docs/tasks/administer-cluster/safely-drain-node/
    - https://kubernetes.io/docs/reference/kubectl/generated/kubectl_drain/

parameters:
  cluster:
    type: text_list
    description: The options with which kubectl connects to the cluster.
    from: service.kubectl_options
    default: ["--kubeconfig=/etc/kubernetes/admin.conf"]
  node:
    type: text
    description: The node that is not ready.
    from: incident.labels.node
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"
  give_up_emptydir:
    type: boolean
    description: Whether to evict pods with emptyDir volumes too, which loses their contents.
    default: false
  least_ready_nodes:
    type: integer
    description: The number of other nodes that must be ready.
    default: 1
    min: 1
    max: 5

diagnose:
  - use: k8s_node_is_not_ready
    with: { cluster: "${params.cluster}", node: "${params.node}" }
    timeout: 7s

pre_execution_checks:
  - use: severity_warrants_action
  - use: k8s_node_is_not_ready
    with: { cluster: "${params.cluster}", node: "${params.node}" }
    name: still_not_ready
    retries: 2
    retry_delay: 10s
  - name: other_nodes_are_ready
    type: command
    argv: [kubectl, "${params.cluster}", get, nodes, -o,
      'jsonpath={range .items[*]}{.spec.unschedulable}{.status.conditions[?(@.type=="Ready")].status}{" "}{end}']
    expect: result.stdout.matches('^(\\S+ )*?(True(\\s+|$)(\\S+ )*?){' + string(params.least_ready_nodes) + ',}')
    timeout: 20s
    fail_action: escalate
    reason: Without nodes to take the pods, the fault affects the whole cluster.
  - use: k8s_may_write
    with:
      cluster: "${params.cluster}"
      resource: "nodes/${params.node}"
  - name: was_cordoned
    type: command
    argv: [kubectl, "${params.cluster}", get, node, "${params.node}", -o, "jsonpath={.spec.unschedulable}"]

steps:
  - name: cordon
    type: command
    when: checks.was_cordoned.stdout != 'true'
    argv: [kubectl, "${params.cluster}", cordon, "${params.node}"]
  - name: drain
    type: command
    argv: [kubectl, "${params.cluster}", drain, "${params.node}", --ignore-daemonsets,
      "--delete-emptydir-data=${params.give_up_emptydir}", --skip-wait-for-delete-timeout=30, --timeout=10m]
    timeout: 11m
    reason: The drain respects disruption budgets, and does not wait for pods that a dead kubelet cannot stop.

verification:
  - name: node_is_cordoned
    type: command
    argv: [kubectl, "${params.cluster}", get, node, "${params.node}", -o, "jsonpath={.spec.unschedulable}"]
    expect: result.stdout == 'true'
    timeout: 20s
  - name: pods_have_left
    type: command
    argv: [kubectl, "${params.cluster}", get, pods, --all-namespaces, "--field-selector=spec.nodeName=${params.node}",
      -o, 'jsonpath={range .items[*]}{.metadata.ownerReferences[0].kind}:{.metadata.deletionTimestamp}{" "}{end}']
    expect: "!result.stdout.matches('(ReplicaSet|StatefulSet|Job|ReplicationController):( |$)')"
    retries: 20
    retry_delay: 5s
    hold: 10s
  - name: no_pod_is_pending
    type: command
    argv: [kubectl, "${params.cluster}", get, pods, --all-namespaces, "--field-selector=status.phase=Pending", -o, name]
    expect: result.stdout == ''
    retries: 40
    retry_delay: 5s
    fail_action: warn
    reason: Pods anywhere in the cluster may be pending for other reasons.

rollback:
  - name: uncordon
    type: command
    argv: [kubectl, "${params.cluster}", uncordon, "${params.node}"]
    undoes: cordon
