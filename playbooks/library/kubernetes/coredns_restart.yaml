metadata:
  name: coredns_restart
  version: "1.0.0"
  description: >
    Name resolution inside the Kubernetes cluster fails: CoreDNS answers SERVFAIL or not at all, pods
    log "no such host" or "i/o timeout" on port 53 of the cluster's DNS service, CoreDNSDown or
    CoreDNSErrorsHigh fires, its pods hang although the upstream resolvers work. Restarts the CoreDNS
    deployment pod by pod and resolves a name of the cluster through it.
  tags: [kubernetes, coredns, dns]
  impact: routine
  idempotent: true
  services: [coredns, kubernetes]
  aliases: [k3s]
  not_when:
    - upstream resolver unreachable
    - corefile syntax
    - loop detected
  signature:
    series:
      - { metric: "coredns_dns_responses_total", direction: above }
      - { metric: "coredns_dns_request_duration_seconds*", direction: above }
      - { metric: "coredns_panics_total", direction: above }
      - { metric: health.up, direction: below }
    logs:
      - "coredns(down|errorshigh|latencyhigh|panic)"
      - "plugin/errors: [0-9<*>]+ "
      - "lookup [^ ]*(svc|cluster)[^ ]* on .*:53: .*(i/o timeout|server misbehaving|no such host)"
  scope: custom:cluster_dns
  max_duration: 10m
  proof: linted
  references:
    - https://kubernetes.io/docs/tasks/administer-cluster/dns-debugging-resolution/
    - https://coredns.io/plugins/errors/

parameters:
  cluster:
    type: text_list
    description: How kubectl reaches the cluster.
    from: service.kubectl_options
    default: ["--kubeconfig=/etc/kubernetes/admin.conf"]
  deployment:
    type: text
    description: The deployment of CoreDNS in kube-system.
    default: coredns
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"
  dns_service:
    type: text
    description: Its service.
    default: kube-dns
    pattern: "[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?"
  probe_name:
    type: text
    description: A name that only the cluster knows.
    default: kubernetes.default.svc.cluster.local
    pattern: "[a-z0-9.-]+"

diagnose:
  - name: its_pods_are_there
    type: command
    argv: [kubectl, "${params.cluster}", -n, kube-system, get, deployment, "${params.deployment}", -o, "jsonpath={.spec.replicas}"]
    expect: result.stdout != '' && result.stdout != '0'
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
  - name: address_of_dns
    type: command
    argv: [kubectl, "${params.cluster}", -n, kube-system, get, service, "${params.dns_service}", -o, "jsonpath={.spec.clusterIP}"]
    expect: result.stdout.matches('^[0-9a-f.:]+$')
    timeout_seconds: 20
    fail_action: escalate
  - name: replicas_wanted
    type: command
    argv: [kubectl, "${params.cluster}", -n, kube-system, get, deployment, "${params.deployment}", -o, "jsonpath={.spec.replicas}"]
    expect: result.stdout.matches('^[1-9][0-9]*$')
    timeout_seconds: 20
    fail_action: escalate
    reason: A deployment scaled to nothing is not helped by a restart.
  - name: a_name_is_not_resolved
    type: command
    argv: [dig, "+time=2", "+tries=1", "+short", "@${checks.address_of_dns.stdout}", "${params.probe_name}", A]
    expect_exit: [0, 9, 10]
    expect: "!result.stdout.matches('^[0-9.]+')"
    timeout_seconds: 5
    retries: 9
    retry_delay: 500ms
    reason: One of ten questions without an answer is enough; ten answers are not a trouble of DNS.

steps:
  - name: restart_pod_by_pod
    type: command
    argv: [kubectl, "${params.cluster}", -n, kube-system, rollout, restart, "deployment/${params.deployment}"]
    timeout_seconds: 30
    fail_action: escalate

verification:
  - name: it_is_rolled_out
    type: command
    argv: [kubectl, "${params.cluster}", -n, kube-system, rollout, status, "deployment/${params.deployment}", --timeout=4m]
    timeout: 5m
  - name: a_name_is_resolved
    type: command
    argv: [dig, "+time=2", "+tries=1", "+short", "@${checks.address_of_dns.stdout}", "${params.probe_name}", A]
    expect: result.stdout.matches('^[0-9.]+')
    timeout_seconds: 5
    retries: 20
    retry_delay: 2s
    hold: 15s
    reason: From a node, the way a pod would ask.

no_rollback_reason: The same pods were started again from the same template.
