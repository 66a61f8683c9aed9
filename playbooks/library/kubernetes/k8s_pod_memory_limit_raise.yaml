metadata:
  name: k8s_pod_memory_limit_raise
  version: "1.0.0"
  description: >
    A container of a Kubernetes pod was OOMKilled: it exited with code 137 at its own memory limit,
    working set bytes reach the limit again after every start, the pod restarts with reason
    OOMKilled while the node itself has memory to spare. Raises the memory limit of the container
    in its workload by one size and follows the rollout.
  tags: [kubernetes, memory, oom, limit]
  impact: change
  idempotent: false
  services: [kubernetes]
  aliases: [openshift, k3s]
  not_when:
    - node memorypressure evicted
    - crashloopbackoff exit code 1
  signature:
    series:
      - { metric: kube_pod_container_status_last_terminated_reason, direction: above }
      - { metric: container_oom_events_total, direction: above }
      - { metric: container_memory_working_set_bytes, direction: above }
    logs:
      - "oomkilled"
      - "terminated.*exit code:? 137"
  max_route: ask
  scope: service
  max_duration: 20m
  proof: linted
  references:
    - https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/
    - https://kubernetes.io/docs/reference/kubectl/generated/kubectl_set/kubectl_set_resources/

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
    description: A pod of the workload.
    from: incident.labels.pod
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"
  container:
    type: text
    description: Its container.
    from: incident.labels.container
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"
  new_limit:
    type: text
    description: The new limit; empty doubles the one in force.
    from: service.memory_limit
    default: ""
    pattern: "|[1-9][0-9]*(Ki|Mi|Gi|k|M|G)"

diagnose:
  - name: memory_ended_it
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}", -o, "jsonpath={.status.containerStatuses[*].lastState.terminated.reason} {.status.containerStatuses[*].state.terminated.reason}"]
    expect: result.stdout.contains('OOMKilled')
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
  - name: memory_ended_it_before
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}", -o, "jsonpath={.status.containerStatuses[*].lastState.terminated.reason} {.status.containerStatuses[*].state.terminated.reason}"]
    expect: result.stdout.contains('OOMKilled')
    timeout_seconds: 20
    reason: A pod that ended for another reason is not helped by more memory.
  - name: owner_of_the_pod
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}", -o, "jsonpath={.metadata.ownerReferences[0].kind}/{.metadata.ownerReferences[0].name}"]
    expect: result.stdout.matches('^(ReplicaSet|StatefulSet|DaemonSet)/.+')
    timeout_seconds: 20
    fail_action: escalate
  - name: owner_of_the_owner
    type: command
    when: checks.owner_of_the_pod.stdout.startsWith('ReplicaSet/')
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, "${checks.owner_of_the_pod.stdout}", -o, "jsonpath={.metadata.ownerReferences[0].kind}/{.metadata.ownerReferences[0].name}"]
    expect: result.stdout.matches('^Deployment/.+')
    timeout_seconds: 20
    fail_action: escalate
  - name: limit_before
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, "${checks.owner_of_the_pod.stdout.startsWith('ReplicaSet/') ? checks.owner_of_the_owner.stdout : checks.owner_of_the_pod.stdout}", -o, 'jsonpath={.spec.template.spec.containers[?(@.name=="${params.container}")].resources.limits.memory}']
    expect: result.stdout != ''
    timeout_seconds: 20
    fail_action: escalate
    reason: Without a limit something else holds it back.
  - name: next_limit_is_known
    type: condition
    condition: params.new_limit != '' || checks.limit_before.stdout in ['64Mi', '128Mi', '256Mi', '512Mi', '1Gi', '2Gi', '4Gi', '100M', '200M', '250M', '500M', '1G', '2G']
    fail_action: escalate
    reason: Give `new_limit`; only the usual sizes are doubled by themselves.

  - name: gitops_does_not_own_it
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, "${checks.owner_of_the_pod.stdout.startsWith('ReplicaSet/') ? checks.owner_of_the_owner.stdout : checks.owner_of_the_pod.stdout}", -o, "jsonpath={.metadata.labels.argocd\\.argoproj\\.io/instance}{.metadata.annotations.argocd\\.argoproj\\.io/tracking-id}{.metadata.labels.kustomize\\.toolkit\\.fluxcd\\.io/name}{.metadata.labels.helm\\.toolkit\\.fluxcd\\.io/name}"]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: Argo CD or Flux would set the limit back; there it has to be raised in the repository.

steps:
  - name: raise_the_limit
    type: command
    argv:
      - kubectl
      - ${params.cluster}
      - -n
      - ${params.namespace}
      - set
      - resources
      - "${checks.owner_of_the_pod.stdout.startsWith('ReplicaSet/') ? checks.owner_of_the_owner.stdout : checks.owner_of_the_pod.stdout}"
      - --containers=${params.container}
      - "--limits=memory=${params.new_limit != '' ? params.new_limit : {'64Mi': '128Mi', '128Mi': '256Mi', '256Mi': '512Mi', '512Mi': '1Gi', '1Gi': '2Gi', '2Gi': '4Gi', '4Gi': '8Gi', '100M': '200M', '200M': '400M', '250M': '500M', '500M': '1G', '1G': '2G', '2G': '4G'}[checks.limit_before.stdout]}"
    timeout_seconds: 30

verification:
  - name: it_is_rolled_out
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", rollout, status, "${checks.owner_of_the_pod.stdout.startsWith('ReplicaSet/') ? checks.owner_of_the_owner.stdout : checks.owner_of_the_pod.stdout}", --timeout=8m]
    timeout: 9m
  - name: its_pods_stay_ready
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", rollout, status, "${checks.owner_of_the_pod.stdout.startsWith('ReplicaSet/') ? checks.owner_of_the_owner.stdout : checks.owner_of_the_pod.stdout}", --watch=false]
    expect: result.stdout.contains('successfully rolled out') || result.stdout.contains('roll out complete') || result.stdout.contains('rolling update complete')
    timeout_seconds: 20
    retries: 10
    retry_delay: 5s
    hold: 90s
    reason: A pod that is still too small is killed or throttled out of service within minutes.

rollback:
  - name: limit_as_before
    type: command
    argv:
      - kubectl
      - ${params.cluster}
      - -n
      - ${params.namespace}
      - set
      - resources
      - "${checks.owner_of_the_pod.stdout.startsWith('ReplicaSet/') ? checks.owner_of_the_owner.stdout : checks.owner_of_the_pod.stdout}"
      - --containers=${params.container}
      - --limits=memory=${checks.limit_before.stdout}
    undoes: raise_the_limit
    timeout_seconds: 30
