metadata:
  name: k8s_volume_reattach
  version: "2.0.0"
  summary: Mark a lost node out of service, so that its volumes can be attached elsewhere.
  description: >
    A Kubernetes pod can't start because its volume is held by a dead node: "Multi-Attach error for volume", "Volume is
    already exclusively attached to one node and can't be attached to another", FailedAttachVolume, ContainerCreating
    for many minutes after a node was lost. Marks the lost node out of service, so that its pods are removed and its
    volumes detached, and waits until the volume is attached where it is needed.
  tags: [kubernetes, volume, attach, node, storage]
  impact: change
  idempotent: true
  services: [kubernetes]
  aliases: [openshift, k3s]
  not_when: [persistentvolume filling up, volume mount timeout nfs]
  signature:
    series:
      - { metric: "storage_operation_duration_seconds_count", direction: above }
      - { metric: "attachdetach_controller_*", direction: above }
    logs:
      - "multi-attach error for volume"
      - "already exclusively attached to one node"
      - "attachvolume.attach failed for volume"
  max_route: ask
  scope: custom:kubernetes_nodes
  max_duration: 20m
  proof: linted
  references:
    - https://kubernetes.io/docs/concepts/cluster-administration/node-shutdown/#non-graceful-node-shutdown

parameters:
  cluster:
    type: text_list
    description: The options with which kubectl connects to the cluster.
    from: service.kubectl_options
    default: ["--kubeconfig=/etc/kubernetes/admin.conf"]
  node:
    type: text
    description: The lost node that still holds the volume. It must be powered off.
    from: incident.labels.node
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"

diagnose:
  - use: k8s_node_is_not_ready
    with: { cluster: "${params.cluster}", node: "${params.node}" }
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - use: k8s_node_is_not_ready
    with: { cluster: "${params.cluster}", node: "${params.node}" }
    name: still_not_ready
    retries: 2
    retry_delay: 20s
    fail_action: escalate
    reason: A running node may still write, and two writers would corrupt the file system.
  - name: node_does_not_respond
    type: command
    argv: [ping, -c, "3", -W, "2", -q, "${params.node}"]
    expect_exit: [1, 2]
    timeout: 20s
    fail_action: escalate
    reason: A node that responds is not powered off. The approver must confirm that it is.
  - name: node_holds_volumes
    type: command
    argv: [kubectl, "${params.cluster}", get, volumeattachments, -o,
      'jsonpath={range .items[?(@.spec.nodeName=="${params.node}")]}{.metadata.name}{" "}{end}']
    expect: result.stdout != ''
    timeout: 20s

steps:
  - name: taint_node
    type: command
    argv: [kubectl, "${params.cluster}", taint, nodes, "${params.node}",
      "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute", --overwrite]

verification:
  - name: volumes_are_detached
    type: command
    argv: [kubectl, "${params.cluster}", get, volumeattachments, -o,
      'jsonpath={range .items[?(@.spec.nodeName=="${params.node}")]}{.metadata.name}{" "}{end}']
    expect: result.stdout == ''
    timeout: 20s
    retries: 40
    retry_delay: 10s
    hold: 10s
  - name: no_pod_waits_for_a_volume
    type: command
    argv: [kubectl, "${params.cluster}", get, pods, --all-namespaces, -o,
      'jsonpath={.items[*].status.containerStatuses[*].state.waiting.reason}']
    expect: "!result.stdout.contains('ContainerCreating')"
    retries: 40
    retry_delay: 10s
    hold: 10s

rollback:
  - name: remove_taint
    type: command
    argv: [kubectl, "${params.cluster}", taint, nodes, "${params.node}",
      "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute-"]
    undoes: taint_node
