metadata:
  name: k8s_node_drain_notready
  version: "1.0.0"
  description: >
    A Kubernetes node is NotReady: "Kubelet stopped posting node status", KubeNodeNotReady or
    KubeNodeUnreachable fires, the node's Ready condition is Unknown, and its pods hang in
    Terminating or answer no more while other nodes are fine. Cordons the node and drains it, so that
    its workloads start elsewhere.
  tags: [kubernetes, node, notready, drain]
  impact: change
  idempotent: true
  services: [kubernetes]
  aliases: [openshift, k3s]
  not_when:
    - all nodes notready
    - kube-apiserver down
    - memorypressure
  signature:
    series:
      - { metric: kube_node_status_condition }
      - { metric: kube_node_spec_unschedulable, direction: above }
    logs:
      - "kubelet stopped posting node status"
      - "node .* status is now: NodeNotReady"
      - "kubenode(notready|unreachable)"
  max_route: ask
  scope: custom:kubernetes_nodes
  max_duration: 20m
  proof: linted
  references:
    - https://kubernetes.io/docs/tasks/administer-cluster/safely-drain-node/
    - https://kubernetes.io/docs/reference/kubectl/generated/kubectl_drain/

parameters:
  cluster:
    type: text_list
    description: How kubectl reaches the cluster.
    from: service.kubectl_options
    default: ["--kubeconfig=/etc/kubernetes/admin.conf"]
  node:
    type: text
    description: The node that is not ready.
    from: incident.labels.node
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"
  give_up_emptydir:
    type: boolean
    description: Whether pods with emptyDir volumes are moved too. What is in those is lost.
    default: false
  least_ready_nodes:
    type: integer
    description: So many other nodes must be ready to take the pods.
    default: 1
    min: 1
    max: 5

diagnose:
  - name: the_node_is_not_ready
    type: command
    argv: [kubectl, "${params.cluster}", get, node, "${params.node}", -o, 'jsonpath={.status.conditions[?(@.type=="Ready")].status}']
    expect: result.stdout in ['Unknown', 'False']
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
  - name: it_is_not_ready
    type: command
    argv: [kubectl, "${params.cluster}", get, node, "${params.node}", -o, 'jsonpath={.status.conditions[?(@.type=="Ready")].status}']
    expect: result.stdout in ['Unknown', 'False']
    timeout_seconds: 20
    retries: 2
    retry_delay: 10s
    reason: A node that is back needs nothing.
  - name: others_are_ready
    type: command
    argv: [kubectl, "${params.cluster}", get, nodes, -o, 'jsonpath={range .items[*]}{.spec.unschedulable}{.status.conditions[?(@.type=="Ready")].status}{" "}{end}']
    expect: result.stdout.matches('^(\\S+ )*?(True(\\s+|$)(\\S+ )*?){' + string(params.least_ready_nodes) + ',}')
    timeout_seconds: 20
    fail_action: escalate
    reason: Where no node is left to take the pods, the trouble is the cluster's.

steps:
  - name: cordon_it
    type: command
    argv: [kubectl, "${params.cluster}", cordon, "${params.node}"]
    timeout_seconds: 30
  - name: drain_it
    type: command
    argv: [kubectl, "${params.cluster}", drain, "${params.node}", --ignore-daemonsets, "--delete-emptydir-data=${params.give_up_emptydir}", --skip-wait-for-delete-timeout=30, --timeout=10m]
    timeout: 11m
    reason: Disruption budgets are kept. Pods that a dead kubelet can't end are not waited for.

verification:
  - name: nothing_new_is_placed_on_it
    type: command
    argv: [kubectl, "${params.cluster}", get, node, "${params.node}", -o, "jsonpath={.spec.unschedulable}"]
    expect: result.stdout == 'true'
    timeout_seconds: 20
  - name: its_pods_have_left
    type: command
    argv: [kubectl, "${params.cluster}", get, pods, --all-namespaces, "--field-selector=spec.nodeName=${params.node}", -o, 'jsonpath={range .items[*]}{.metadata.ownerReferences[0].kind}:{.metadata.deletionTimestamp}{" "}{end}']
    expect: "!result.stdout.matches('(ReplicaSet|StatefulSet|Job|ReplicationController):( |$)')"
    timeout_seconds: 30
    retries: 20
    retry_delay: 5s
    hold: 10s
  - name: nothing_waits_for_a_place
    type: command
    argv: [kubectl, "${params.cluster}", get, pods, --all-namespaces, "--field-selector=status.phase=Pending", -o, name]
    expect: result.stdout == ''
    timeout_seconds: 30
    retries: 40
    retry_delay: 5s
    fail_action: warn

rollback:
  - name: uncordon_it
    type: command
    argv: [kubectl, "${params.cluster}", uncordon, "${params.node}"]
    undoes: cordon_it
    timeout_seconds: 30
