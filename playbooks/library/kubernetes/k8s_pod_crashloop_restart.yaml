metadata:
  name: k8s_pod_crashloop_restart
  version: "2.1.0"
  summary: Delete a pod in CrashLoopBackOff, so that its controller replaces it without the back-off.
  description: >
    A Kubernetes pod is in CrashLoopBackOff: "Back-off restarting failed container", the container's
    restart count climbs, KubePodCrashLooping fires, and the pod now waits minutes for its next try
    although what it lacked (a database, a secret, a config map) may be there again. Deletes the pod,
    so that its controller makes a fresh one at once without the back-off, and watches whether it
    stays ready.
  tags: [kubernetes, pod, crashloop, backoff]
  impact: change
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
    events:
      - { kind: kubernetes, name: CrashLoopBackOff }
      - { kind: alert, labels: "*workload=Pod/*" }
    logs:
      - "back-off restarting failed container"
      - "crashloopbackoff"
      - "kubepodcrashlooping"
  scope: service
  max_duration: 15m
  proof: proven
  references:
    - https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#container-restarts

parameters:
  cluster:
    type: text_list
    description: The options with which kubectl reaches the cluster.
    from: service.kubectl_options
    default: [--kubeconfig=/etc/kubernetes/admin.conf]
  namespace:
    type: text
    description: The pod's namespace.
    from: incident.labels.namespace
    pattern: "[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?"
  pod:
    type: text
    description: The pod that crashes.
    from: incident.labels.pod
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"

diagnose:
  - name: is_in_back_off
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}",
      -o, "jsonpath={.status..state.waiting.reason}"]
    expect: result.stdout.contains('CrashLoopBackOff')
    timeout: 7s
  - name: was_not_oom_killed
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}",
      -o, "jsonpath={.status.containerStatuses[*].lastState.terminated.reason}"]
    expect: "!result.stdout.contains('OOMKilled')"
    timeout: 7s

pre_execution_checks:
  - name: is_still_in_back_off
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}",
      -o, "jsonpath={.status..state.waiting.reason}"]
    expect: result.stdout.contains('CrashLoopBackOff')
  - name: controller
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}",
      -o, "jsonpath={.metadata.ownerReferences[0].kind}/{.metadata.ownerReferences[0].name}"]
    expect: result.stdout.matches('^(ReplicaSet|StatefulSet|DaemonSet)/.+')
    fail_action: escalate
    reason: A pod without a controller would not come back.
  - name: replicas
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, "${checks.controller.stdout}",
      -o, "jsonpath={.spec.replicas}{.status.desiredNumberScheduled}"]
    expect: result.stdout.matches('^[1-9][0-9]*$')
    fail_action: escalate
  - name: deployment
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, "${checks.controller.stdout}",
      -o, 'jsonpath={.metadata.ownerReferences[?(@.kind=="Deployment")].name}']
  - name: no_rollout_is_in_progress
    type: command
    when: checks.deployment.stdout != ''
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, deployment, "${checks.deployment.stdout}",
      -o, 'jsonpath={.status.conditions[?(@.type=="Progressing")].reason}']
    expect: result.stdout in ['', 'NewReplicaSetAvailable', 'DeploymentPaused']
    fail_action: escalate
    reason: The pod's rollout has not completed, so a new pod would probably fail in the same way.
  - use: k8s_may_write
    with:
      cluster: "${params.cluster}"
      namespace: "${params.namespace}"
      verb: delete
      resource: "pods/${params.pod}"
  - name: pod
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}", -o, name]

steps:
  - name: delete_pod
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}",
      delete, "${checks.pod.stdout}", --ignore-not-found, --wait=true, --timeout=90s]
    timeout: 2m

verification:
  - name: all_replicas_are_ready
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, "${checks.controller.stdout}",
      -o, "jsonpath={.status.readyReplicas}{.status.numberReady}"]
    expect: result.stdout == checks.replicas.stdout
    retries: 50
    retry_delay: 5s
    hold: 60s

no_rollback_reason: The controller created the new pod from the same template.
