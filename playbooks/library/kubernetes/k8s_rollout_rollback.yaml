metadata:
  name: k8s_rollout_rollback
  version: "2.2.0"
  summary: Roll a deployment whose rollout is stuck back to its last working revision.
  description: >
    A Kubernetes rollout is stuck: "ReplicaSet has timed out progressing", ProgressDeadlineExceeded,
    KubeDeploymentRolloutStuck or KubeDeploymentGenerationMismatch fires, the pods of the new revision never become
    available and error rates rose with the release. Rolls the deployment back to its previous revision and waits until
    all its replicas are available.
  tags: [kubernetes, deployment, rollout, release, rollback]
  impact: change
  idempotent: false
  services: [kubernetes]
  aliases: [openshift, k3s]
  not_when: [insufficient cpu pending, gitops sync failed]
  signature:
    series:
      - { metric: kube_deployment_status_condition }
      - { metric: kube_deployment_status_replicas_unavailable, direction: above }
      - { metric: kube_deployment_status_replicas_updated, direction: below }
    events:
      - { kind: kubernetes, name: ProgressDeadlineExceeded }
      - { kind: alert, labels: "*workload=Deployment/*" }
    logs:
      - "progressdeadlineexceeded"
      - "has timed out progressing"
      - "kubedeployment(rolloutstuck|generationmismatch|replicasmismatch)"
  max_route: ask
  scope: service
  max_duration: 15m
  proof: proven
  references:
    - https://kubernetes.io/docs/concepts/workloads/controllers/deployment/#rolling-back-a-deployment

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
  deployment:
    type: text
    description: The deployment that is stuck.
    from: incident.labels.deployment
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"

diagnose:
  - name: deadline_exceeded
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, deployment, "${params.deployment}", -o,
      'jsonpath={.status.conditions[?(@.type=="Progressing")].reason}']
    expect: result.stdout == 'ProgressDeadlineExceeded'
    timeout: 7s
    weight: decisive

pre_execution_checks:
  - use: severity_warrants_action
  - name: still_stuck
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, deployment, "${params.deployment}", -o,
      'jsonpath={.status.conditions[?(@.type=="Progressing")].reason}']
    expect: result.stdout == 'ProgressDeadlineExceeded'
    timeout: 20s
    reason: A rollout that is progressing or has completed is not rolled back.
  - name: revision
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, deployment, "${params.deployment}", -o,
      "jsonpath={.metadata.annotations.deployment\\.kubernetes\\.io/revision}"]
    expect: result.stdout.matches('^[0-9]+$') && result.stdout != '1'
    timeout: 20s
    fail_action: escalate
    reason: The first revision has no predecessor.
  - use: k8s_is_not_managed_by_gitops
    with:
      cluster: "${params.cluster}"
      namespace: "${params.namespace}"
      workload: "deployment/${params.deployment}"
  - use: k8s_may_write
    with:
      cluster: "${params.cluster}"
      namespace: "${params.namespace}"
      resource: "deployments.apps/${params.deployment}"
  - name: history
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", rollout, history, "deployment/${params.deployment}"]
    timeout: 20s
  - name: ready_sets
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, replicasets, -o,
      "jsonpath={range .items[?(@.status.readyReplicas)]}<{.metadata.ownerReferences[0].name} \
      {.metadata.annotations.deployment\\.kubernetes\\.io/revision}>{end}"]
    timeout: 20s
  - name: previous
    type: value
    values:
      older: checks.history.stdout.captures('(?m)^[0-9]+').map(r, int(r)).filter(r, r < int(checks.revision.stdout))
      ready: result.older.filter(r, checks.ready_sets.stdout.contains('<' + params.deployment + ' ' + string(r) + '>'))
      # With the strategy Recreate, no earlier revision has pods.
      revision: "size(result.ready) > 0 ? max(result.ready) : max(result.older + [0])"
    expect: result.revision > 0
    fail_action: escalate
    reason: The deployment has kept no earlier revision.

steps:
  - name: roll_back
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", rollout, undo, "deployment/${params.deployment}",
      "--to-revision=${checks.previous.revision}"]

verification:
  - name: rollout_completes
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", rollout, status, "deployment/${params.deployment}",
      --timeout=8m]
    timeout: 9m
    retries: 2
    retry_delay: 2s
    reason: The controller can report the exceeded deadline for a moment after the rollback.
  - name: stays_available
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, deployment, "${params.deployment}", -o,
      'jsonpath={.status.conditions[?(@.type=="Available")].status} {.status.unavailableReplicas}']
    expect: result.stdout == 'True'
    timeout: 20s
    retries: 5
    retry_delay: 5s
    hold: 60s
  - name: health_url_responds
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout: 5s
    retries: 10
    retry_delay: 2s

rollback:
  - name: restore_revision
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", rollout, undo, "deployment/${params.deployment}",
      "--to-revision=${checks.revision.stdout}"]
    undoes: roll_back
