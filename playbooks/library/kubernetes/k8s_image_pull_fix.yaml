metadata:
  name: k8s_image_pull_fix
  version: "1.0.0"
  description: >
    A Kubernetes pod can't get its image: ImagePullBackOff or ErrImagePull, "Failed to pull image",
    "Back-off pulling image", the registry answered with a timeout, 503 or toomanyrequests, and the
    kubelet now waits minutes for its next try. Tries whether the image can be pulled on this node and
    then deletes the pod, so that its controller starts it afresh.
  tags: [kubernetes, image, registry, pull]
  impact: change
  idempotent: true
  services: [kubernetes, containerd]
  aliases: [openshift, k3s]
  not_when:
    - manifest unknown
    - repository does not exist
    - crashloopbackoff
  signature:
    series:
      - { metric: kube_pod_container_status_waiting_reason, direction: above }
      - { metric: "kubelet_runtime_operations_errors_total", direction: above }
    logs:
      - "imagepullbackoff|errimagepull"
      - "failed to pull image"
      - "back-off pulling image"
  scope: service
  max_duration: 20m
  proof: linted
  references:
    - https://kubernetes.io/docs/concepts/containers/images/#imagepullbackoff
    - https://kubernetes.io/docs/tasks/debug/debug-cluster/crictl/

parameters:
  cluster:
    type: text_list
    description: How kubectl reaches the cluster.
    from: service.kubectl_options
    default: ["--kubeconfig=/etc/kubernetes/admin.conf"]
  namespace:
    type: text
    description: The namespace.
    from: incident.labels.namespace
    pattern: "[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?"
  pod:
    type: text
    description: The pod without its image.
    from: incident.labels.pod
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"

diagnose:
  - name: it_waits_for_its_image
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}", -o, "jsonpath={.status.containerStatuses[*].state.waiting.reason} {.status.initContainerStatuses[*].state.waiting.reason}"]
    expect: result.stdout.contains('ImagePull')
    timeout: 3500ms
  - name: the_image_exists
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}", -o, "jsonpath={.status.containerStatuses[*].state.waiting.message}"]
    expect: "!result.stdout.contains('not found') && !result.stdout.contains('manifest unknown') && !result.stdout.contains('InvalidImageName')"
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
  - name: it_still_waits
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}", -o, "jsonpath={.status.containerStatuses[*].state.waiting.reason} {.status.initContainerStatuses[*].state.waiting.reason}"]
    expect: result.stdout.contains('ImagePull')
    timeout_seconds: 20
    reason: A pod that has its image needs nothing.
  - name: its_controller
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}", -o, "jsonpath={.metadata.ownerReferences[0].kind}/{.metadata.ownerReferences[0].name}"]
    expect: result.stdout.matches('^(ReplicaSet|StatefulSet|DaemonSet)/.+')
    timeout_seconds: 20
    fail_action: escalate
    reason: A pod without a controller would not come back.
  - name: replicas_wanted
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, "${checks.its_controller.stdout}", -o, "jsonpath={.spec.replicas}{.status.desiredNumberScheduled}"]
    expect: result.stdout.matches('^[1-9][0-9]*$')
    timeout_seconds: 20
    fail_action: escalate
  - name: its_node
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}", -o, "jsonpath={.spec.nodeName}"]
    expect: result.stdout != ''
    timeout_seconds: 20
  - name: its_image
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}", -o, "jsonpath={.spec.containers[0].image}"]
    expect: result.stdout.matches('^[A-Za-z0-9][A-Za-z0-9._/:@-]*$')
    timeout_seconds: 20
    fail_action: escalate

steps:
  - name: pull_it_here
    type: command
    when: checks.its_node.stdout == incident.host
    argv: [crictl, pull, "${checks.its_image.stdout}"]
    timeout: 5m
    retries: 2
    retry_delay: 20s
    fail_action: warn
    reason: It shows whether the registry answers. Of a private image only the kubelet has the
      credentials, so a refusal here means nothing.
  - name: delete_the_pod
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", delete, pod, "${params.pod}", --ignore-not-found, --wait=true, --timeout=60s]
    timeout_seconds: 90
    fail_action: escalate
    reason: The new pod pulls at once; it never ran, so nothing is interrupted.

verification:
  - name: all_replicas_are_ready
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, "${checks.its_controller.stdout}", -o, "jsonpath={.status.readyReplicas}{.status.numberReady}"]
    expect: result.stdout == checks.replicas_wanted.stdout
    timeout_seconds: 20
    retries: 50
    retry_delay: 10s
    hold: 10s

no_rollback_reason: An image that was pulled and a pod that was made anew need no undoing.
