metadata:
  name: k8s_volume_reattach
  version: "1.0.0"
  description: >
    A Kubernetes pod can't start because its volume is held by a dead node: "Multi-Attach error for
    volume", "Volume is already exclusively attached to one node and can't be attached to another",
    FailedAttachVolume, ContainerCreating for many minutes after a node was lost. Marks the lost node
    out of service, so that its pods are removed and its volumes detached, and waits until the volume
    is attached where it is needed.
  tags: [kubernetes, volume, attach, node, storage]
  impact: change
  idempotent: true
  services: [kubernetes]
  aliases: [openshift, k3s]
  not_when:
    - persistentvolume filling up
    - volume mount timeout nfs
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
    description: How kubectl reaches the cluster.
    from: service.kubectl_options
    default: ["--kubeconfig=/etc/kubernetes/admin.conf"]
  node:
    type: text
    description: The lost node that still holds the volume. It must be powered off.
    from: incident.labels.node
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"

diagnose:
  - name: the_node_is_lost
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
  - name: the_node_is_down
    type: command
    argv: [kubectl, "${params.cluster}", get, node, "${params.node}", -o, 'jsonpath={.status.conditions[?(@.type=="Ready")].status}']
    expect: result.stdout in ['Unknown', 'False']
    timeout_seconds: 20
    retries: 2
    retry_delay: 20s
    fail_action: escalate
    reason: A node that still runs may still write; two writers would ruin the file system.
  - name: it_does_not_answer
    type: command
    argv: [ping, -c, "3", -W, "2", -q, "${params.node}"]
    expect_exit: [1, 2]
    timeout_seconds: 20
    fail_action: escalate
    reason: If it answers it is not powered off. Whoever approves this has made sure of it.
  - name: volumes_it_holds
    type: command
    argv: [kubectl, "${params.cluster}", get, volumeattachments, -o, 'jsonpath={range .items[?(@.spec.nodeName=="${params.node}")]}{.metadata.name}{" "}{end}']
    expect: result.stdout != ''
    timeout_seconds: 20
    reason: A node that holds nothing is not in the way.

steps:
  - name: mark_it_out_of_service
    type: command
    argv: [kubectl, "${params.cluster}", taint, nodes, "${params.node}", "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute", --overwrite]
    timeout_seconds: 30

verification:
  - name: its_volumes_are_free
    type: command
    argv: [kubectl, "${params.cluster}", get, volumeattachments, -o, 'jsonpath={range .items[?(@.spec.nodeName=="${params.node}")]}{.metadata.name}{" "}{end}']
    expect: result.stdout == ''
    timeout_seconds: 20
    retries: 40
    retry_delay: 10s
    hold: 10s
  - name: nothing_waits_for_its_volume
    type: command
    argv: [kubectl, "${params.cluster}", get, pods, --all-namespaces, -o, 'jsonpath={.items[*].status.containerStatuses[*].state.waiting.reason}']
    expect: "!result.stdout.contains('ContainerCreating')"
    timeout_seconds: 30
    retries: 40
    retry_delay: 10s
    hold: 10s

rollback:
  - name: take_the_mark_away
    type: command
    argv: [kubectl, "${params.cluster}", taint, nodes, "${params.node}", "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute-"]
    undoes: mark_it_out_of_service
    timeout_seconds: 30
