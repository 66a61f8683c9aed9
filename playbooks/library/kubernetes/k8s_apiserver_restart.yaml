metadata:
  name: k8s_apiserver_restart
  version: "1.0.0"
  description: >
    The Kubernetes API server of this control plane node hangs or is gone: KubeAPIDown fires,
    "The connection to the server was refused - did you specify the right host or port?", /livez and
    /readyz fail on port 6443, kubectl and controllers time out while etcd is healthy. Stops the
    kube-apiserver container, so that the kubelet starts its static pod anew, and waits until it is
    ready.
  tags: [kubernetes, apiserver, control-plane]
  impact: routine
  idempotent: true
  services: [kubernetes, kube-apiserver]
  aliases: [openshift]
  not_when:
    - etcd no leader
    - certificate has expired
    - kubelet stopped posting
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: "apiserver_request_*", direction: above }
      - { metric: "apiserver_current_inflight_requests", direction: above }
    logs:
      - "connection to the server .* was refused - did you specify"
      - "kubeapi(down|errorsbudgetburn|terminatedrequests)"
      - "apiserver was unable to write a json response"
  scope: custom:kubernetes_control_plane
  max_duration: 10m
  proof: linted
  references:
    - https://kubernetes.io/docs/reference/using-api/health-checks/
    - https://kubernetes.io/docs/tasks/configure-pod-container/static-pod/

parameters:
  cluster:
    type: text_list
    description: How kubectl reaches the cluster.
    from: service.kubectl_options
    default: ["--kubeconfig=/etc/kubernetes/admin.conf"]
  manifest:
    type: text
    description: The static pod's manifest on this node.
    default: /etc/kubernetes/manifests/kube-apiserver.yaml
    pattern: "/[A-Za-z0-9_./-]+[.]ya?ml"
  local_server:
    type: text
    description: The API server of this node, past any load balancer.
    from: service.api_url
    default: https://127.0.0.1:6443
    pattern: "https://[A-Za-z0-9.:-]+"
  etcd_health_url:
    type: text
    description: Where etcd tells its health.
    from: service.etcd_health_url
    default: http://127.0.0.1:2381/health
    pattern: "https?://[A-Za-z0-9.:/_-]+"

diagnose:
  - name: etcd_is_healthy
    type: http_check
    url: ${params.etcd_health_url}
    expect: result.body.contains('true')
    timeout: 3s
  - name: it_does_not_answer
    type: command
    argv: [timeout, "3", kubectl, "${params.cluster}", "--server=${params.local_server}", get, --raw=/livez]
    expect_exit: [1, 124]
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
  - name: this_is_a_control_plane_node
    type: file
    path: ${params.manifest}
    operation: stat
    expect: result.exists
    fail_action: escalate
    reason: Without its manifest here the kubelet would not start it again.
  - name: it_is_not_live
    type: command
    argv: [timeout, "10", kubectl, "${params.cluster}", "--server=${params.local_server}", get, --raw=/livez]
    expect_exit: [1, 124]
    timeout_seconds: 15
    retries: 1
    retry_delay: 5s
    reason: One that answers is not stopped.
  - name: etcd_answers
    type: http_check
    url: ${params.etcd_health_url}
    expect: result.body.contains('true')
    timeout_seconds: 5
    fail_action: escalate
    reason: Without etcd a fresh API server would hang as well.
  - name: kubelet_is_active
    type: http_check
    url: http://127.0.0.1:10248/healthz
    timeout_seconds: 5
    fail_action: escalate
    reason: It is the kubelet that starts it again.

steps:
  - name: find_its_container
    type: command
    argv: [crictl, ps, --quiet, --latest, --state, Running, --name, "^kube-apiserver$"]
    expect: result.stdout.matches('^([0-9a-f]{12,64})?$')
    timeout_seconds: 20
    fail_action: escalate
  - name: stop_it
    type: command
    when: steps.find_its_container.stdout != ''
    argv: [crictl, stop, --timeout, "30", "${steps.find_its_container.stdout}"]
    timeout_seconds: 60
    fail_action: escalate

verification:
  - name: it_is_ready
    type: command
    argv: [kubectl, "${params.cluster}", "--server=${params.local_server}", get, --raw=/readyz]
    expect: result.stdout == 'ok'
    timeout_seconds: 10
    retries: 50
    retry_delay: 5s
    hold: 20s
  - name: it_serves_requests
    type: command
    argv: [kubectl, "${params.cluster}", "--server=${params.local_server}", get, namespace, kube-system, -o, name]
    expect: result.stdout == 'namespace/kube-system'
    timeout_seconds: 20
    retries: 5
    retry_delay: 2s

no_rollback_reason: A restarted API server has the same manifest and the same data in etcd.
