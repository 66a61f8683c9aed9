metadata:
  name: k8s_hpa_max_raise
  version: "2.1.0"
  summary: Raise the maxReplicas of an autoscaler that has reached it, up to a cap.
  description: >
    A HorizontalPodAutoscaler stands at its ceiling: KubeHpaMaxedOut fires, current replicas equal maxReplicas for long,
    ScalingLimited says "the desired replica count is more than the maximum replica count", and the pods behind it stay
    busier than their target. Raises maxReplicas by a few within a fixed cap and waits until the new replicas are ready.
  tags: [kubernetes, hpa, autoscaling, capacity]
  impact: change
  idempotent: false
  services: [kubernetes]
  aliases: [openshift, k3s]
  not_when: [failed to get metrics, insufficient cpu pending]
  signature:
    series:
      - { metric: "kube_horizontalpodautoscaler_status_*_replicas", direction: above }
      - { metric: kube_horizontalpodautoscaler_status_condition, direction: above }
    events:
      - { kind: alert, labels: "*workload=HorizontalPodAutoscaler/*" }
    logs:
      - "kubehpamaxedout"
      - "desired replica count is more than the maximum"
  max_route: ask
  scope: service
  max_duration: 20m
  proof: proven
  references:
    - https://kubernetes.io/docs/tasks/run-application/horizontal-pod-autoscale/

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
  hpa:
    type: text
    description: The autoscaler that has reached its maximum.
    from: incident.labels.horizontalpodautoscaler
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"
  by:
    type: integer
    description: The number of replicas to add.
    default: 2
    min: 1
    max: 20
  cap:
    type: integer
    description: The highest maxReplicas to set.
    from: service.max_replicas
    default: 20
    min: 1
    max: 1000

diagnose:
  - name: scaling_is_limited
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, hpa, "${params.hpa}", -o,
      "jsonpath={.status.conditions[?(@.type==\"ScalingLimited\")].status}:\
      {.status.conditions[?(@.type==\"ScalingLimited\")].reason}"]
    expect: result.stdout == 'True:TooManyReplicas'
    timeout: 7s

pre_execution_checks:
  - use: severity_warrants_action
  - name: still_at_maximum
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, hpa, "${params.hpa}", -o,
      "jsonpath={.status.conditions[?(@.type==\"ScalingLimited\")].status}:\
      {.status.conditions[?(@.type==\"ScalingLimited\")].reason}"]
    expect: result.stdout == 'True:TooManyReplicas'
    timeout: 20s
    reason: The limit may have passed, or may be the minimum instead.
  - use: k8s_may_write
    with:
      cluster: "${params.cluster}"
      namespace: "${params.namespace}"
      resource: "horizontalpodautoscalers.autoscaling/${params.hpa}"
  - name: maximum
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, hpa, "${params.hpa}", -o,
      "jsonpath={.spec.maxReplicas}"]
    expect: result.stdout.matches('^[1-9][0-9]{0,5}$') && int(result.stdout) + params.by <= params.cap
    timeout: 20s
    fail_action: escalate
    reason: Above the cap, an operator must decide whether the load or the capacity is wrong.

steps:
  - name: raise_maximum
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", patch, hpa, "${params.hpa}", --type=merge, -p,
      '{"spec":{"maxReplicas":${int(checks.maximum.stdout) + params.by}}}']

verification:
  - name: scaling_is_not_limited
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, hpa, "${params.hpa}", -o,
      'jsonpath={.status.conditions[?(@.type=="ScalingLimited")].reason}']
    expect: result.stdout != 'TooManyReplicas'
    timeout: 20s
    retries: 40
    retry_delay: 15s
    hold: 60s
    reason: The autoscaler runs every 15 s and waits for the metrics of new pods.
  - name: no_pod_is_pending
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pods, "--field-selector=status.phase=Pending",
      -o, name]
    expect: result.stdout == ''
    timeout: 20s
    retries: 20
    retry_delay: 10s
    reason: More replicas do not help if no node can run them.

rollback:
  - name: restore_maximum
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", patch, hpa, "${params.hpa}", --type=merge, -p,
      '{"spec":{"maxReplicas":${checks.maximum.stdout}}}']
    undoes: raise_maximum
