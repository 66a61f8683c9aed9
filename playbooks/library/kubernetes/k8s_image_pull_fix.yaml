metadata:
  name: k8s_image_pull_fix
  version: "2.1.0"
  summary: Delete a pod that is backing off from a failed image pull, so that its replacement pulls at once.
  description: >
    A Kubernetes pod can't get its image: ImagePullBackOff or ErrImagePull, "Failed to pull image", "Back-off pulling
    image", the registry answered with a timeout, 503 or toomanyrequests, and the kubelet now waits minutes for its next
    try. Tries whether the image can be pulled on this node and then deletes the pod, so that its controller starts it
    afresh.
  tags: [kubernetes, image, registry, pull]
  impact: change
  idempotent: true
  services: [kubernetes, containerd]
  aliases: [openshift, k3s]
  not_when: [manifest unknown, repository does not exist, crashloopbackoff]
  signature:
    series:
      - { metric: kube_pod_container_status_waiting_reason, direction: above }
      - { metric: "kubelet_runtime_operations_errors_total", direction: above }
    events:
      - { kind: kubernetes, name: ImagePullBackOff }
      - { kind: alert, labels: "*workload=Pod/*" }
    logs:
      - "imagepullbackoff|errimagepull"
      - "failed to pull image"
      - "back-off pulling image"
  scope: service
  max_duration: 20m
  proof: proven
  references:
    - https://kubernetes.io/docs/concepts/containers/images/#imagepullbackoff
    - https://kubernetes.io/docs/tasks/debug/debug-cluster/crictl/

parameters:
  cluster:
    type: text_list
    description: The options with which kubectl connects to the cluster.
    from: service.kubectl_options
    default: ["--kubeconfig=/etc/kubernetes/admin.conf"]
  namespace:
    type: text
    description: The namespace.
    from: incident.labels.namespace
    pattern: "[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?"
  pod:
    type: text
    description: The pod that cannot pull its image.
    from: incident.labels.pod
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"

diagnose:
  - name: waits_for_image
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}",
      -o, "jsonpath={.status.containerStatuses[*].state.waiting.reason}
      {.status.initContainerStatuses[*].state.waiting.reason}"]
    expect: result.stdout.contains('ImagePull')
    timeout: 7s
  - name: image_exists
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}", -o,
      "jsonpath={.status.containerStatuses[*].state.waiting.message}"]
    expect: "!result.stdout.matches('not found|manifest unknown|InvalidImageName')"
    timeout: 7s

pre_execution_checks:
  - use: severity_warrants_action
  - name: still_waits_for_image
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}",
      -o, "jsonpath={.status.containerStatuses[*].state.waiting.reason}
      {.status.initContainerStatuses[*].state.waiting.reason}"]
    expect: result.stdout.contains('ImagePull')
    timeout: 20s
  - name: controller
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}", -o,
      "jsonpath={.metadata.ownerReferences[0].kind}/{.metadata.ownerReferences[0].name}"]
    expect: result.stdout.matches('^(ReplicaSet|StatefulSet|DaemonSet)/.+')
    timeout: 20s
    fail_action: escalate
    reason: A pod without a controller would not be replaced.
  - name: desired_replicas
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, "${checks.controller.stdout}", -o,
      "jsonpath={.spec.replicas}{.status.desiredNumberScheduled}"]
    expect: result.stdout.matches('^[1-9][0-9]*$')
    timeout: 20s
    fail_action: escalate
  - use: k8s_may_write
    with:
      cluster: "${params.cluster}"
      namespace: "${params.namespace}"
      verb: delete
      resource: "pods/${params.pod}"
  - name: node
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}", -o,
      "jsonpath={.spec.nodeName}"]
    expect: result.stdout != ''
    timeout: 20s
  - name: image
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}", -o,
      "jsonpath={.spec.containers[0].image}"]
    expect: result.stdout.matches('^[A-Za-z0-9][A-Za-z0-9._/:@-]*$')
    timeout: 20s
    fail_action: escalate

steps:
  - name: pull_image
    type: command
    when: checks.node.stdout == incident.host
    argv: [crictl, pull, "${checks.image.stdout}"]
    timeout: 5m
    retries: 2
    retry_delay: 20s
    fail_action: warn
    reason: Only the kubelet has the credentials for a private image, so a failure here proves nothing.
  - name: delete_pod
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", delete, pod, "${params.pod}", --ignore-not-found,
      --wait=true, --timeout=60s]
    timeout: 90s
    fail_action: escalate
    reason: The replacement pulls the image without the back-off delay.

verification:
  - name: all_replicas_are_ready
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, "${checks.controller.stdout}", -o,
      "jsonpath={.status.readyReplicas}{.status.numberReady}"]
    expect: result.stdout == checks.desired_replicas.stdout
    timeout: 20s
    retries: 50
    retry_delay: 10s
    hold: 10s

no_rollback_reason: A deleted pod cannot be restored. Its controller replaces it.
