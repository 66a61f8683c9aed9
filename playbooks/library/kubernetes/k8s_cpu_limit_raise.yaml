metadata:
  name: k8s_cpu_limit_raise
  version: "1.0.0"
  description: >
    A Kubernetes container is throttled at its CPU limit: CPUThrottlingHigh fires, most CFS periods
    are throttled (container_cpu_cfs_throttled_periods_total), requests time out or probes fail
    although the node has idle cores. Raises the CPU limit of the container in its workload by one
    size and follows the rollout.
  tags: [kubernetes, cpu, throttling, limit]
  impact: change
  idempotent: false
  services: [kubernetes]
  aliases: [openshift, k3s]
  not_when:
    - oomkilled
    - node load average
    - insufficient cpu pending
  signature:
    series:
      - { metric: "container_cpu_cfs_throttled_*", direction: above }
      - { metric: "*cpu_throttl*", direction: above }
    logs:
      - "cputhrottlinghigh"
      - "throttling of cpu"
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
    from: service.cpu_limit
    default: ""
    pattern: "|[1-9][0-9]*m?"

diagnose:
  - name: its_node_has_idle_cpu
    type: metric_check
    series: system.cpu_percent
    condition: value < 80.0
    weight: weak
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
  - name: the_pod_runs
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pod, "${params.pod}", -o, "jsonpath={.status.phase}"]
    expect: result.stdout == 'Running'
    timeout_seconds: 20
    reason: A pod that is gone is throttled no longer.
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
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, "${checks.owner_of_the_pod.stdout.startsWith('ReplicaSet/') ? checks.owner_of_the_owner.stdout : checks.owner_of_the_pod.stdout}", -o, 'jsonpath={.spec.template.spec.containers[?(@.name=="${params.container}")].resources.limits.cpu}']
    expect: result.stdout != ''
    timeout_seconds: 20
    fail_action: escalate
    reason: Without a limit something else holds it back.
  - name: next_limit_is_known
    type: condition
    condition: params.new_limit != '' || checks.limit_before.stdout in ['100m', '200m', '250m', '300m', '400m', '500m', '750m', '1', '1500m', '2', '4']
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
      - "--limits=cpu=${params.new_limit != '' ? params.new_limit : {'100m': '200m', '200m': '400m', '250m': '500m', '300m': '600m', '400m': '800m', '500m': '1', '750m': '1500m', '1': '2', '1500m': '3', '2': '4', '4': '8'}[checks.limit_before.stdout]}"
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
      - --limits=cpu=${checks.limit_before.stdout}
    undoes: raise_the_limit
    timeout_seconds: 30
