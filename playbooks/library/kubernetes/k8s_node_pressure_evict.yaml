metadata:
  name: k8s_node_pressure_evict
  version: "1.0.0"
  description: >
    A Kubernetes node is under pressure: MemoryPressure, DiskPressure or PIDPressure is True, the
    eviction manager is "attempting to reclaim", pods are Evicted with "The node was low on
    resource". Cordons the node, moves the pods that are marked as movable to other nodes, takes away
    the remains of evicted ones, and opens the node again once the pressure has passed.
  tags: [kubernetes, node, pressure, eviction]
  impact: change
  idempotent: true
  services: [kubernetes]
  aliases: [openshift, k3s]
  not_when:
    - kubelet stopped posting node status
    - oomkilled
  signature:
    series:
      - { metric: kube_node_status_condition, direction: above }
      - { metric: "kubelet_evictions*", direction: above }
      - { metric: kube_pod_status_reason, direction: above }
    logs:
      - "eviction manager: attempting to reclaim"
      - "the node was low on resource"
      - "node has condition: \\[?(memory|disk|pid)pressure"
  max_route: ask
  scope: custom:kubernetes_nodes
  max_duration: 25m
  proof: linted
  references:
    - https://kubernetes.io/docs/concepts/scheduling-eviction/node-pressure-eviction/

parameters:
  cluster:
    type: text_list
    description: How kubectl reaches the cluster.
    from: service.kubectl_options
    default: ["--kubeconfig=/etc/kubernetes/admin.conf"]
  node:
    type: text
    description: The node under pressure.
    from: incident.labels.node
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"
  pressure:
    type: text
    description: Which condition.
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
  - name: the_condition_is_true
    type: command
    argv: [kubectl, "${params.cluster}", get, node, "${params.node}", -o, 'jsonpath={.status.conditions[?(@.type=="${params.pressure}")].status}']
    expect: result.stdout == 'True'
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
  - name: it_is_under_pressure
    type: command
    argv: [kubectl, "${params.cluster}", get, node, "${params.node}", -o, 'jsonpath={.status.conditions[?(@.type=="${params.pressure}")].status}']
    expect: result.stdout == 'True'
    timeout_seconds: 20
    reason: Pressure that has passed needs nothing.
  - name: it_was_open
    type: command
    argv: [kubectl, "${params.cluster}", get, node, "${params.node}", -o, "jsonpath={.spec.unschedulable}"]
    expect: result.stdout != 'true'
    timeout_seconds: 20
    fail_action: escalate
    reason: A node that somebody has cordoned is left to them.

steps:
  - name: move_what_may_be_moved
    type: command
    argv: [kubectl, "${params.cluster}", drain, "${params.node}", "--pod-selector=${params.movable}", --ignore-daemonsets, --timeout=5m]
    timeout: 6m
    reason: It cordons the node and evicts these pods within their disruption budgets.
  - name: take_away_remains
    type: command
    argv: [kubectl, "${params.cluster}", delete, pods, --all-namespaces, "--field-selector=spec.nodeName=${params.node},status.phase=Failed", --ignore-not-found]
    timeout: 2m
    fail_action: warn
    reason: An evicted pod is an entry without containers; its replacement runs elsewhere.
  - name: wait_until_it_has_passed
    type: command
    argv: [kubectl, "${params.cluster}", wait, "node/${params.node}", "--for=condition=${params.pressure}=False", --timeout=10m]
    timeout: 11m
    fail_action: escalate
    reason: Until then the node stays closed, which is what a person would choose too.
  - name: open_it_again
    type: command
    argv: [kubectl, "${params.cluster}", uncordon, "${params.node}"]
    timeout_seconds: 30
    fail_action: escalate

verification:
  - name: the_pressure_stays_away
    type: command
    argv: [kubectl, "${params.cluster}", get, node, "${params.node}", -o, 'jsonpath={.status.conditions[?(@.type=="${params.pressure}")].status}{.spec.unschedulable}']
    expect: result.stdout == 'False'
    timeout_seconds: 20
    retries: 5
    retry_delay: 5s
    hold: 60s

rollback:
  - name: open_it_as_before
    type: command
    argv: [kubectl, "${params.cluster}", uncordon, "${params.node}"]
    undoes: move_what_may_be_moved
    timeout_seconds: 30
