metadata:
  name: k8s_hpa_max_raise
  version: "1.0.0"
  description: >
    A HorizontalPodAutoscaler stands at its ceiling: KubeHpaMaxedOut fires, current replicas equal
    maxReplicas for long, ScalingLimited says "the desired replica count is more than the maximum
    replica count", and the pods behind it stay busier than their target. Raises maxReplicas by a
    few within a fixed cap and waits until the new replicas are ready.
  tags: [kubernetes, hpa, autoscaling, capacity]
  impact: change
  idempotent: false
  services: [kubernetes]
  aliases: [openshift, k3s]
  not_when:
    - failed to get metrics
    - insufficient cpu pending
  signature:
    series:
      - { metric: "kube_horizontalpodautoscaler_status_*_replicas", direction: above }
      - { metric: kube_horizontalpodautoscaler_status_condition, direction: above }
    logs:
      - "kubehpamaxedout"
      - "desired replica count is more than the maximum"
  max_route: ask
  scope: service
  max_duration: 20m
  proof: linted
  references:
    - https://kubernetes.io/docs/tasks/run-application/horizontal-pod-autoscale/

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
  hpa:
    type: text
    description: The autoscaler at its ceiling.
    from: incident.labels.horizontalpodautoscaler
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"
  by:
    type: integer
    description: So many replicas more.
    default: 2
    min: 1
    max: 20
  cap:
    type: integer
    description: The ceiling is never raised above this.
    from: service.max_replicas
    default: 20
    min: 1
    max: 1000

diagnose:
  - name: it_wants_more_than_it_may
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, hpa, "${params.hpa}", -o, 'jsonpath={.status.conditions[?(@.type=="ScalingLimited")].status}:{.status.conditions[?(@.type=="ScalingLimited")].reason}']
    expect: result.stdout == 'True:TooManyReplicas'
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
  - name: it_is_at_its_ceiling
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, hpa, "${params.hpa}", -o, 'jsonpath={.status.conditions[?(@.type=="ScalingLimited")].status}:{.status.conditions[?(@.type=="ScalingLimited")].reason}']
    expect: result.stdout == 'True:TooManyReplicas'
    timeout_seconds: 20
    reason: It may be limited by its minimum too, or no longer.
  - name: ceiling_before
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, hpa, "${params.hpa}", -o, "jsonpath={.spec.maxReplicas}"]
    expect: result.stdout.matches('^[1-9][0-9]{0,5}$') && int(result.stdout) + params.by <= params.cap
    timeout_seconds: 20
    fail_action: escalate
    reason: Beyond the cap a person decides whether the load or the capacity is wrong.

steps:
  - name: raise_the_ceiling
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", patch, hpa, "${params.hpa}", --type=merge, -p, '{"spec":{"maxReplicas":${int(checks.ceiling_before.stdout) + params.by}}}']
    timeout_seconds: 30

verification:
  - name: it_is_limited_no_longer
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, hpa, "${params.hpa}", -o, 'jsonpath={.status.conditions[?(@.type=="ScalingLimited")].reason}']
    expect: result.stdout != 'TooManyReplicas'
    timeout_seconds: 20
    retries: 40
    retry_delay: 15s
    hold: 60s
    reason: The autoscaler looks every 15 seconds and waits for metrics of new pods.
  - name: nothing_waits_for_a_place
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, pods, "--field-selector=status.phase=Pending", -o, name]
    expect: result.stdout == ''
    timeout_seconds: 20
    retries: 20
    retry_delay: 10s
    reason: A higher ceiling without nodes under it helps nobody.

rollback:
  - name: ceiling_as_before
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", patch, hpa, "${params.hpa}", --type=merge, -p, '{"spec":{"maxReplicas":${checks.ceiling_before.stdout}}}']
    undoes: raise_the_ceiling
    timeout_seconds: 30
