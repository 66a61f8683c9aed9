metadata:
  name: k8s_pod_memory_limit_raise
  version: "2.2.0"
  summary: Double the memory limit of a container that was OOM-killed and follow the rollout.
  description: >
    A container of a Kubernetes pod was OOMKilled: it exited with code 137 at its own memory limit, working set bytes
    reach the limit again after every start, the pod restarts with reason OOMKilled while the node itself has memory to
    spare. Raises the memory limit of the container in its workload by one size and follows the rollout.
  tags: [kubernetes, memory, oom, limit]
  impact: change
  idempotent: false
  services: [kubernetes]
  aliases: [openshift, k3s]
  not_when: [node memorypressure evicted, crashloopbackoff exit code 1]
  signature:
    series:
      - { metric: kube_pod_container_status_last_terminated_reason, direction: above }
      - { metric: container_oom_events_total, direction: above }
      - { metric: container_memory_working_set_bytes, direction: above }
    events:
      - { kind: kubernetes, name: OOMKilled }
      - { kind: alert, name: ["*oom*", "*crash*", "*memory*"], labels: "*container=*pod=*" }
    logs:
      - "oomkilled"
      - "terminated.*exit code:? 137"
  max_route: ask
  scope: service
  max_duration: 20m
  proof: proven
  references:
    - https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/
    - https://kubernetes.io/docs/reference/kubectl/generated/kubectl_set/kubectl_set_resources/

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
    description: A pod of the workload.
    from: incident.labels.pod
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"
  container:
    type: text
    description: The container whose limit to raise.
    from: incident.labels.container
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"
  resource: { type: text, description: The limited resource., default: memory, one_of: [memory, cpu] }
  new_limit:
    type: text
    description: The new limit. If empty, the current one is doubled.
    from: service.memory_limit
    default: ""
    pattern: "|[1-9][0-9]*(Ki|Mi|Gi|k|M|G)"
  usual_limits: { type: text_list, default: [], description: "If set, only these are doubled without `new_limit`." }

diagnose:
  - name: was_oom_killed
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}",
      -o, 'jsonpath={.status.containerStatuses[?(@.name=="${params.container}")]..terminated.reason}']
    expect: result.stdout.contains('OOMKilled')
    timeout: 7s

pre_execution_checks:
  - use: severity_warrants_action
  - name: pod_is_affected
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}",
      -o, 'jsonpath={.status.phase} {.status.containerStatuses[?(@.name=="${params.container}")]..terminated.reason}']
    expect: "params.resource == 'memory' ? result.stdout.contains('OOMKilled') : result.stdout.startsWith('Running')"
  - name: pod_owner
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}",
      -o, "jsonpath={.metadata.ownerReferences[0].kind}/{.metadata.ownerReferences[0].name}"]
    expect: result.stdout.matches('^(ReplicaSet|StatefulSet|DaemonSet)/.+')
    fail_action: escalate
  - name: deployment
    type: command
    when: checks.pod_owner.stdout.startsWith('ReplicaSet/')
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, "${checks.pod_owner.stdout}",
      -o, "jsonpath={.metadata.ownerReferences[0].kind}/{.metadata.ownerReferences[0].name}"]
    expect: result.stdout.matches('^Deployment/.+')
    fail_action: escalate
  - { name: workload, type: value, values: { name: "checks.?deployment.?stdout.orValue(checks.pod_owner.stdout)" } }
  - name: limit
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, "${checks.workload.name}", -o,
      'jsonpath={.spec.template.spec.containers[?(@.name=="${params.container}")].resources.limits.${params.resource}}']
    expect: >-
      result.stdout.matches('^[0-9]+[A-Za-z]*$') &&
      (params.new_limit != '' || size(params.usual_limits) == 0 || result.stdout in params.usual_limits)
    fail_action: escalate
    reason: The container has no limit, or one that `usual_limits` does not list.
  - name: pod_has_that_limit
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}", -o,
      'jsonpath={.spec.containers[?(@.name=="${params.container}")].resources.limits.${params.resource}}']
    expect: result.stdout == checks.limit.stdout
    reason: The workload's limit has changed since this pod was created.
  - use: k8s_is_not_managed_by_gitops
    with: { cluster: "${params.cluster}", namespace: "${params.namespace}", workload: "${checks.workload.name}" }
  - use: k8s_may_write
    with: { cluster: "${params.cluster}", namespace: "${params.namespace}", resource: "${checks.workload.name}" }
  - name: raised
    type: value
    values:
      doubled: string(2 * int(checks.limit.stdout.capture('^[0-9]+'))) + checks.limit.stdout.capture('[A-Za-z]+$')
      limit: "params.new_limit != '' ? params.new_limit : result.doubled"
    fail_action: escalate

steps:
  - name: raise_limit
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", set, resources, "${checks.workload.name}",
      "--containers=${params.container}", "--limits=${params.resource}=${checks.raised.limit}"]
  - name: replace_stuck_pod # A StatefulSet's controller replaces no pod while one is not ready.
    type: command
    when: params.resource == 'memory' && checks.workload.name.startsWith('StatefulSet/')
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", delete, pod, "${params.pod}", --wait=false]

verification:
  - name: rollout_completes
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", rollout, status, "${checks.workload.name}",
      --timeout=8m]
    timeout: 9m
  - name: pods_stay_ready
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", rollout, status, "${checks.workload.name}",
      --watch=false]
    expect: result.stdout.matches('successfully rolled out|roll out complete|rolling update complete')
    retries: 10
    retry_delay: 5s
    hold: 90s
    reason: A pod whose limit is still too low fails again within minutes.

rollback:
  - name: restore_limit
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", set, resources, "${checks.workload.name}",
      "--containers=${params.container}", "--limits=${params.resource}=${checks.limit.stdout}"]
    undoes: raise_limit
