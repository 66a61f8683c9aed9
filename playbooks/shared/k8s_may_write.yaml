summary: The identity with which kubectl connects may make a change.
parameters:
  cluster: { type: text_list, description: The options with which kubectl connects to the cluster. }
  namespace: { type: text, default: default, description: "The namespace, unless the resource has none." }
  verb: { type: text, default: patch, description: The verb of RBAC. }
  resource: { type: text, description: "The resource, as `TYPE` or `TYPE/NAME`." }
steps:
  - name: may_write
    type: command
    argv: [kubectl, "${with.cluster}", -n, "${with.namespace}", auth, can-i, "${with.verb}", "${with.resource}"]
    timeout: 20s
    fail_action: escalate
    reason: Hale's Kubernetes identity may not make this change. Grant it, for example with the chart's `rbac.write`.
