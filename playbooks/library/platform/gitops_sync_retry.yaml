metadata:
  name: gitops_sync_retry
  version: "1.0.0"
  description: >
    A GitOps deployment does not get through: an Argo CD application is OutOfSync with sync failed or
    an operation that hangs, ArgoCdAppOutOfSync fires, or a Flux Kustomization or HelmRelease is not
    Ready: "ReconciliationFailed", "context deadline exceeded", "install retries exhausted". Ends a
    hanging operation and lets the controller fetch and apply once more.
  tags: [gitops, argocd, flux, deployment]
  impact: change
  idempotent: true
  services: [argocd, flux]
  not_when:
    - manifest invalid schema
    - authentication required repository
    - merge conflict
  signature:
    series:
      - { metric: argocd_app_info }
      - { metric: "argocd_app_sync_total", direction: above }
      - { metric: "gotk_reconcile_condition" }
      - { metric: "gotk_resource_info" }
    logs:
      - "argocd ?app(outofsync|unhealthy|syncfailed)"
      - "reconciliationfailed|reconciliation failed"
      - "(install|upgrade) retries exhausted"
  scope: service
  max_duration: 20m
  proof: linted
  references:
    - https://argo-cd.readthedocs.io/en/stable/user-guide/commands/argocd_app_sync/
    - https://fluxcd.io/flux/cmd/flux_reconcile/

parameters:
  cluster:
    type: text_list
    description: How kubectl reaches the cluster.
    from: service.kubectl_options
    default: ["--kubeconfig=/etc/kubernetes/admin.conf"]
  engine:
    type: text
    description: Which of the two deploys it.
    from: "has(service.gitops_engine) ? service.gitops_engine : (incident.metric != null && incident.metric.startsWith('gotk_') ? 'flux' : 'argocd')"
    default: argocd
    one_of: [argocd, flux]
  namespace:
    type: text
    description: The namespace of the application or kustomization itself.
    from: "has(service.gitops_namespace) ? service.gitops_namespace : incident.labels.exported_namespace"
    default: argocd
    pattern: "[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?"
  name:
    type: text
    description: The application, kustomization or helm release.
    from: "has(service.gitops_app) ? service.gitops_app : incident.labels.name"
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"
  flux_kind:
    type: text
    description: With Flux, what it is.
    from: "has(incident.labels.kind) && incident.labels.kind == 'HelmRelease' ? 'helmrelease' : 'kustomization'"
    default: kustomization
    one_of: [kustomization, helmrelease]

diagnose:
  - name: argo_is_not_in_sync
    type: command
    when: params.engine == 'argocd'
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, applications.argoproj.io, "${params.name}", -o, "jsonpath={.status.sync.status}/{.status.operationState.phase}"]
    expect: result.stdout != 'Synced/Succeeded'
    timeout: 3500ms
  - name: flux_is_not_ready
    type: command
    when: params.engine == 'flux'
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, "${params.flux_kind}", "${params.name}", -o, 'jsonpath={.status.conditions[?(@.type=="Ready")].status}']
    expect: result.stdout == 'False'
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
  - name: argo_state
    type: command
    when: params.engine == 'argocd'
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, applications.argoproj.io, "${params.name}", -o, "jsonpath={.status.sync.status}/{.status.operationState.phase}"]
    expect: result.stdout != 'Synced/Succeeded'
    timeout_seconds: 20
    reason: What is in sync needs nothing.
  - name: flux_state
    type: command
    when: params.engine == 'flux'
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, "${params.flux_kind}", "${params.name}", -o, 'jsonpath={.status.conditions[?(@.type=="Ready")].status}/{.spec.suspend}']
    expect: result.stdout != 'True/' && !result.stdout.endsWith('/true')
    timeout_seconds: 20
    reason: What is ready needs nothing, and what somebody suspended is left to them.
  - name: argo_syncs_by_itself
    type: command
    when: params.engine == 'argocd'
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, applications.argoproj.io, "${params.name}", -o, "jsonpath={.spec.syncPolicy.automated}"]
    expect: result.stdout != ''
    timeout_seconds: 20
    fail_action: escalate
    reason: Where people sync by hand, they decide when.

steps:
  - name: end_what_hangs
    type: command
    when: params.engine == 'argocd' && checks.argo_state.stdout.endsWith('/Running')
    argv: [argocd, app, terminate-op, "${params.name}", --core, --app-namespace, "${params.namespace}"]
    env: { ARGOCD_NAMESPACE: "${params.namespace}" }
    timeout_seconds: 60
    fail_action: warn
  - name: look_at_the_repository_anew
    type: command
    when: params.engine == 'argocd'
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", annotate, applications.argoproj.io, "${params.name}", argocd.argoproj.io/refresh=hard, --overwrite]
    timeout_seconds: 30
    fail_action: escalate
  - name: sync_once_more
    type: command
    when: params.engine == 'argocd'
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", patch, applications.argoproj.io, "${params.name}", --type=merge, -p, '{"operation":{"initiatedBy":{"username":"hale"},"sync":{"syncStrategy":{"hook":{}}}}}']
    timeout_seconds: 30
    fail_action: escalate
    reason: Without prune and without force, as the automation would do it.
  - name: reconcile_once_more
    type: command
    when: params.engine == 'flux'
    argv: [flux, reconcile, "${params.flux_kind}", "${params.name}", -n, "${params.namespace}", --with-source, --timeout=8m]
    timeout: 9m
    fail_action: escalate

verification:
  - name: argo_is_in_sync
    type: command
    when: params.engine == 'argocd'
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, applications.argoproj.io, "${params.name}", -o, "jsonpath={.status.sync.status}/{.status.operationState.phase}/{.status.health.status}"]
    expect: result.stdout == 'Synced/Succeeded/Healthy'
    timeout_seconds: 20
    retries: 50
    retry_delay: 10s
    hold: 30s
    fail_action: escalate
  - name: flux_is_ready
    type: command
    when: params.engine == 'flux'
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, "${params.flux_kind}", "${params.name}", -o, 'jsonpath={.status.conditions[?(@.type=="Ready")].status}']
    expect: result.stdout == 'True'
    timeout_seconds: 20
    retries: 30
    retry_delay: 10s
    hold: 30s
    fail_action: escalate

no_rollback_reason: The repository says what should run; a change back is a commit there.
