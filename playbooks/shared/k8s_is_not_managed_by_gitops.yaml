summary: Neither Argo CD nor Flux manages a Kubernetes workload. They would revert a change to it.
parameters:
  cluster: { type: text_list, description: The options with which kubectl connects to the cluster. }
  namespace: { type: text, description: The namespace. }
  workload: { type: text, description: "The workload, as `KIND/NAME`." }
steps:
  - name: not_managed_by_argo_cd
    type: command
    argv: [kubectl, "${with.cluster}", -n, "${with.namespace}", get, "${with.workload}", -o,
      "jsonpath={.metadata.labels.argocd\\.argoproj\\.io/instance}\
      {.metadata.annotations.argocd\\.argoproj\\.io/tracking-id}"]
    expect: result.stdout == ''
    timeout: 20s
    fail_action: escalate
    reason: Argo CD would revert the change. Make it in the repository.
  # Argo CD 2 tracks by a label that Helm sets too, so only an Application of that name shows it.
  - name: instance
    type: command
    argv: [kubectl, "${with.cluster}", -n, "${with.namespace}", get, "${with.workload}", --show-managed-fields, -o,
      "jsonpath={.metadata.labels.app\\.kubernetes\\.io/instance}/{.metadata.managedFields[*].manager}"]
    expect: "!result.stdout.matches('.+/.*argocd-')"
    timeout: 20s
    fail_action: escalate
    reason: Argo CD would revert the change. Make it in the repository.
  - name: instance_is_no_application
    type: command
    when: "!checks.instance.stdout.startsWith('/')"
    argv: [kubectl, "${with.cluster}", get, applications.argoproj.io, --all-namespaces, -o, name,
      "--field-selector=metadata.name=${checks.instance.stdout.capture('^[^/]*')}"]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout: 20s
    fail_action: escalate
    reason: Argo CD would revert the change. Make it in the repository.
  - name: not_managed_by_flux
    type: command
    argv: [kubectl, "${with.cluster}", -n, "${with.namespace}", get, "${with.workload}", -o,
      "jsonpath={.metadata.labels.kustomize\\.toolkit\\.fluxcd\\.io/name}\
      {.metadata.labels.helm\\.toolkit\\.fluxcd\\.io/name}"]
    expect: result.stdout == ''
    timeout: 20s
    fail_action: escalate
    reason: Flux would revert the change. Make it in the repository.
