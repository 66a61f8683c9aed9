metadata:
  name: ingress_controller_restart
  version: "1.0.0"
  description: >
    The ingress controller of a Kubernetes cluster serves nothing or old routes: every site behind it
    answers 502, 503 or 404, its pods are unready or hang, "Error reloading NGINX" repeats, the
    configuration it serves is out of step with the ingresses, while the pods behind the services are
    ready. Restarts the controller's pods one by one.
  tags: [kubernetes, ingress, proxy, http]
  impact: routine
  idempotent: true
  services: [kubernetes, ingress-nginx, traefik]
  aliases: [openshift, k3s]
  not_when:
    - no endpoints for the service
    - certificate has expired
    - snippet syntax
  signature:
    series:
      - { metric: "nginx_ingress_controller_config_last_reload_successful", direction: below }
      - { metric: "nginx_ingress_controller_*", direction: above }
      - { metric: "traefik_config_reloads_failure_total", direction: above }
      - { metric: health.up, direction: below }
    logs:
      - "error reloading nginx"
      - "unexpected failure reloading the backend"
      - "ingress.*(controller|proxy).*(down|not ready|unavailable)"
  scope: custom:cluster_ingress
  max_duration: 12m
  proof: linted
  references:
    - https://kubernetes.github.io/ingress-nginx/troubleshooting/
    - https://kubernetes.io/docs/reference/kubectl/generated/kubectl_rollout/kubectl_rollout_restart/

parameters:
  cluster:
    type: text_list
    description: How kubectl reaches the cluster.
    from: service.kubectl_options
    default: ["--kubeconfig=/etc/kubernetes/admin.conf"]
  namespace:
    type: text
    description: The controller's namespace.
    from: service.ingress_namespace
    default: ingress-nginx
    pattern: "[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?"
  workload:
    type: text
    description: Its deployment or daemon set.
    from: service.ingress_workload
    default: deployment/ingress-nginx-controller
    pattern: "(deployment|daemonset)/[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"

diagnose:
  - name: it_is_not_all_ready
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", rollout, status, "${params.workload}", --watch=false]
    expect: "!result.stdout.contains('successfully rolled out')"
    timeout: 3500ms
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
  - name: it_is_there
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", get, "${params.workload}", -o, name]
    timeout_seconds: 20
    fail_action: escalate
  - name: a_site_behind_it_is_down
    type: command
    when: has(service.health_url)
    argv: [curl, --silent, --output, /dev/null, --max-time, "5", --write-out, "%{http_code}", "${service.health_url}"]
    expect_exit: [0, 6, 7, 28, 35, 52, 56]
    expect: "!result.stdout.matches('^[23]')"
    timeout_seconds: 10
    retries: 5
    reason: A controller that serves is left alone.
  - name: or_its_pods_are_unready
    type: command
    when: "!has(service.health_url)"
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", rollout, status, "${params.workload}", --watch=false]
    expect: "!result.stdout.contains('successfully rolled out')"
    timeout_seconds: 20
    reason: Give the service a `health_url` behind the ingress for more than this.

steps:
  - name: restart_pod_by_pod
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", rollout, restart, "${params.workload}"]
    timeout_seconds: 30
    fail_action: escalate

verification:
  - name: it_is_rolled_out
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", rollout, status, "${params.workload}", --timeout=6m]
    timeout: 7m
  - name: a_site_behind_it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 30
    retry_delay: 2s
    hold: 15s
  - name: it_stays_ready
    type: command
    argv: [kubectl, "${params.cluster}", -n, "${params.namespace}", rollout, status, "${params.workload}", --watch=false]
    expect: result.stdout.contains('successfully rolled out')
    timeout_seconds: 20
    retries: 5
    retry_delay: 2s
    hold: 15s

no_rollback_reason: The same controller was started again from the same template.
