metadata:
  name: k8s_rollout_rollback
  version: "1.0.0"
  description: >
    A Kubernetes rollout is stuck: "ReplicaSet has timed out progressing", ProgressDeadlineExceeded,
    KubeDeploymentRolloutStuck or KubeDeploymentGenerationMismatch fires, the pods of the new
    revision never become available and error rates rose with the release. Rolls the deployment
    back to its previous revision and waits until all its replicas are available.
  tags: [kubernetes, deployment, rollout, release, rollback]
  impact: change
  idempotent: false
  services: [kubernetes]
  aliases: [openshift, k3s]
  not_when:
    - insufficient cpu pending
    - gitops sync failed
  signature:
    series:
      - { metric: kube_deployment_status_condition }
      - { metric: kube_deployment_status_replicas_unavailable, direction: above }
      - { metric: kube_deployment_status_replicas_updated, direction: below }
    logs:
      - "progressdeadlineexceeded"
      - "has timed out progressing"
      - "kubedeployment(rolloutstuck|generationmismatch|replicasmismatch)"
  max_route: ask
  scope: service
  max_duration: 15m
  proof: linted
  references:
    - https://kubernetes.io/docs/concepts/workloads/controllers/deployment/#rolling-back-a-deployment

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
  deployment:
    type: text
    description: The deployment that is stuck.
    from: incident.labels.deployment
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"

diagnose:
  - name: its_deadline_has_passed
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, deployment, "${params.deployment}", -o, 'jsonpath={.status.conditions[?(@.type=="Progressing")].reason}']
    expect: result.stdout == 'ProgressDeadlineExceeded'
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
  - name: it_is_stuck
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, deployment, "${params.deployment}", -o, 'jsonpath={.status.conditions[?(@.type=="Progressing")].reason}']
    expect: result.stdout == 'ProgressDeadlineExceeded'
    timeout_seconds: 20
    reason: A rollout that goes on, or has ended well, is not rolled back.
  - name: revision_now
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, deployment, "${params.deployment}", -o, "jsonpath={.metadata.annotations.deployment\\.kubernetes\\.io/revision}"]
    expect: result.stdout.matches('^[0-9]+$') && result.stdout != '1'
    timeout_seconds: 20
    fail_action: escalate
    reason: The first revision has none before it.
  - name: gitops_does_not_own_it
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, deployment, "${params.deployment}", -o, "jsonpath={.metadata.labels.argocd\\.argoproj\\.io/instance}{.metadata.annotations.argocd\\.argoproj\\.io/tracking-id}{.metadata.labels.kustomize\\.toolkit\\.fluxcd\\.io/name}{.metadata.labels.helm\\.toolkit\\.fluxcd\\.io/name}"]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: Argo CD or Flux would roll it forward again; there the commit has to be reverted.

steps:
  - name: roll_back
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", rollout, undo, "deployment/${params.deployment}"]
    timeout_seconds: 30

verification:
  - name: it_is_rolled_out
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", rollout, status, "deployment/${params.deployment}", --timeout=8m]
    timeout: 9m
  - name: it_stays_available
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, deployment, "${params.deployment}", -o, 'jsonpath={.status.conditions[?(@.type=="Available")].status} {.status.unavailableReplicas}']
    expect: result.stdout == 'True'
    timeout_seconds: 20
    retries: 5
    retry_delay: 5s
    hold: 60s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 10
    retry_delay: 2s

rollback:
  - name: the_new_revision_again
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", rollout, undo, "deployment/${params.deployment}", "--to-revision=${checks.revision_now.stdout}"]
    undoes: roll_back
    timeout_seconds: 30
