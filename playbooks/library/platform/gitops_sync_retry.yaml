metadata:
  name: gitops_sync_retry
  version: "2.1.0"
  summary: Retry a failed Argo CD sync or Flux reconciliation.
  description: >
    A GitOps deployment does not get through: an Argo CD application is OutOfSync with sync failed or an operation
    that hangs, ArgoCdAppOutOfSync fires, or a Flux Kustomization or HelmRelease is not Ready: "ReconciliationFailed",
    "context deadline exceeded", "install retries exhausted". Ends a hanging operation and lets the controller fetch
    and apply once more.
  tags: [gitops, argocd, flux, deployment]
  impact: change
  idempotent: true
  services: [argocd, flux]
  not_when: [manifest invalid schema, authentication required repository, merge conflict]
  signature:
    series: [{ metric: argocd_app_info }, { metric: argocd_app_sync_total, direction: above },
      { metric: gotk_reconcile_condition }, { metric: gotk_resource_info }]
    events: [{ kind: alert, name: ["ArgoCD*App*", "Flux*"] }]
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
    description: The options of kubectl.
    from: service.kubectl_options
    default: [--kubeconfig=/etc/kubernetes/admin.conf]
  engine:
    type: text
    description: The controller that deploys the application.
    from: >-
      has(service.gitops_engine) ? service.gitops_engine :
      (has(incident.labels.kind) || has(incident.labels.customresource_kind) ? 'flux' : 'argocd')
    default: argocd
    one_of: [argocd, flux]
  namespace:
    type: text
    description: The namespace of the Application, Kustomization or HelmRelease.
    from: "has(service.gitops_namespace) ? service.gitops_namespace : incident.labels.exported_namespace"
    default: argocd
    pattern: "[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?"
  name:
    type: text
    description: Its name.
    from: >-
      has(service.gitops_app) ? service.gitops_app :
      (has(incident.labels.exported_name) ? incident.labels.exported_name : incident.labels.name)
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"
  flux_kind:
    type: text
    description: Its kind, for Flux.
    from: incident.labels.?kind.orValue(incident.labels.?customresource_kind.orValue('Kustomization')).lowerAscii()
    default: kustomization
    one_of: [kustomization, helmrelease]

diagnose:
  - name: argo_is_out_of_sync
    type: command
    when: params.engine == 'argocd'
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, applications.argoproj.io, "${params.name}",
      -o, "jsonpath={.status.sync.status}/{.status.operationState.phase}"]
    expect: result.stdout != 'Synced/Succeeded'
    timeout: 3500ms
  - name: flux_is_not_ready
    type: command
    when: params.engine == 'flux'
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, "${params.flux_kind}", "${params.name}",
      -o, 'jsonpath={.status.conditions[?(@.type=="Ready")].status}']
    expect: result.stdout == 'False'
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: flux_is_neither_ready_nor_suspended
    type: command
    when: params.engine == 'flux'
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, "${params.flux_kind}", "${params.name}",
      -o, 'jsonpath={.status.conditions[?(@.type=="Ready")].status}/{.spec.suspend}']
    expect: result.stdout != 'True/' && !result.stdout.endsWith('/true')
  - use: k8s_may_write
    with: { cluster: "${params.cluster}", namespace: "${params.namespace}",
      resource: "${params.engine == 'flux' ? params.flux_kind : 'applications.argoproj.io'}" }
  - name: argo_state
    type: command
    when: params.engine == 'argocd'
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, applications.argoproj.io, "${params.name}",
      -o, "jsonpath={.status.sync.status}/{.status.operationState.phase} {.spec.syncPolicy.automated}"]
    expect: "!result.stdout.startsWith('Synced/Succeeded') && result.stdout.contains('{')"
    reason: The application is in sync, or is synced only by hand.

steps:
  - name: terminate_running_sync
    type: command
    when: params.engine == 'argocd' && checks.argo_state.stdout.contains('/Running')
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", patch, applications.argoproj.io, "${params.name}",
      --type=json, -p, '[{"op":"test","path":"/status/operationState/phase","value":"Running"},
      {"op":"replace","path":"/status/operationState/phase","value":"Terminating"}]']
    fail_action: warn # It may have ended by itself.
  - name: no_sync_is_running
    type: command
    when: params.engine == 'argocd'
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, applications.argoproj.io, "${params.name}",
      -o, "jsonpath={.operation}"]
    expect: result.stdout == ''
    retries: 60
  - name: sync_without_pruning
    type: command
    when: params.engine == 'argocd'
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", patch, applications.argoproj.io, "${params.name}",
      --type=merge, -p, '{"metadata":{"annotations":{"argocd.argoproj.io/refresh":"hard"}},
      "operation":{"initiatedBy":{"username":"hale"},"sync":{"syncStrategy":{"hook":{}}}}}']
  - name: reconcile
    type: command
    when: params.engine == 'flux'
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", annotate, "${params.flux_kind}", "${params.name}",
      --overwrite, "reconcile.fluxcd.io/requestedAt=${incident.id}", "reconcile.fluxcd.io/resetAt=${incident.id}"]
    reason: Without `resetAt`, a HelmRelease whose retries are exhausted is not tried again.

verification:
  - name: argo_is_in_sync
    type: command
    when: params.engine == 'argocd'
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, applications.argoproj.io, "${params.name}",
      -o, "jsonpath={.status.sync.status}/{.status.operationState.phase}/{.status.health.status}"]
    expect: result.stdout == 'Synced/Succeeded/Healthy'
    retries: 50
    retry_delay: 10s
    hold: 30s
  - name: flux_is_ready
    type: command
    when: params.engine == 'flux'
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, "${params.flux_kind}", "${params.name}",
      -o, 'jsonpath={.status.conditions[?(@.type=="Ready")].status}']
    expect: result.stdout == 'True'
    retries: 60
    retry_delay: 10s
    hold: 30s

no_rollback_reason: The repository defines what runs, so only a commit there can revert the deployment.
