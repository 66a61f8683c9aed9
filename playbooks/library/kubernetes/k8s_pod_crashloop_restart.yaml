metadata:
  name: k8s_pod_crashloop_restart
  version: "1.0.0"
  description: >
    A Kubernetes pod is in CrashLoopBackOff: "Back-off restarting failed container", the container's
    restart count climbs, KubePodCrashLooping fires, and the pod now waits minutes for its next try
    although what it lacked (a database, a secret, a config map) may be there again. Deletes the pod,
    so that its controller makes a fresh one at once without the back-off, and watches whether it
    stays ready.
  tags: [kubernetes, pod, crashloop, backoff]
  impact: routine
  idempotent: true
  services: [kubernetes]
  aliases: [openshift, k3s]
  not_when:
    - oomkilled
    - imagepullbackoff
    - rollout progress deadline
  signature:
    series:
      - { metric: kube_pod_container_status_restarts_total, direction: above }
      - { metric: kube_pod_container_status_waiting_reason, direction: above }
    logs:
      - "back-off restarting failed container"
      - "crashloopbackoff"
      - "kubepodcrashlooping"
  scope: service
  max_duration: 15m
  proof: linted
  references:
    - https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#container-restarts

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
    description: The pod that crashes.
    from: incident.labels.pod
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"

diagnose:
  - name: it_waits_in_back_off
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}", -o, "jsonpath={.status.containerStatuses[*].state.waiting.reason}"]
    expect: result.stdout.contains('CrashLoopBackOff')
    timeout: 3500ms
  - name: memory_did_not_end_it
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}", -o, "jsonpath={.status.containerStatuses[*].lastState.terminated.reason}"]
    expect: "!result.stdout.contains('OOMKilled')"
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
  - name: it_is_in_back_off
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}", -o, "jsonpath={.status.containerStatuses[*].state.waiting.reason} {.status.initContainerStatuses[*].state.waiting.reason}"]
    expect: result.stdout.contains('CrashLoopBackOff')
    timeout_seconds: 20
    reason: A pod that runs again needs nothing.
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

steps:
  - name: delete_the_pod
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", delete, pod, "${params.pod}", --ignore-not-found, --wait=true, --timeout=90s]
    timeout_seconds: 120
    fail_action: escalate

verification:
  - name: all_replicas_are_ready
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, "${checks.its_controller.stdout}", -o, "jsonpath={.status.readyReplicas}{.status.numberReady}"]
    expect: result.stdout == checks.replicas_wanted.stdout
    timeout_seconds: 20
    retries: 50
    retry_delay: 5s
    hold: 60s
    reason: One that crashes again does so within the minute.

no_rollback_reason: The controller made a new pod from the same template; nothing else changed.
