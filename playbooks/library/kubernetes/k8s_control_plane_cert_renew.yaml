metadata:
  name: k8s_control_plane_cert_renew
  version: "1.0.0"
  description: >
    Certificates of a kubeadm control plane have expired or expire within days: "x509: certificate
    has expired or is not yet valid", KubeClientCertificateExpiration fires, kubectl answers "You must
    be logged in to the server (Unauthorized)" or the API server refuses etcd. Renews all
    certificates that kubeadm manages on this node and restarts the static pods that use them.
  tags: [kubernetes, certificate, tls, kubeadm, control-plane]
  impact: change
  idempotent: true
  services: [kubernetes]
  not_when:
    - ingress certificate
    - ca certificate expired
    - clock skew
  signature:
    series:
      - { metric: "apiserver_client_certificate_expiration_seconds*" }
      - { metric: "kubeadm_certificate_*", direction: below }
    logs:
      - "x509: certificate has expired or is not yet valid"
      - "kubeclientcertificateexpiration"
  max_route: ask
  scope: custom:kubernetes_control_plane
  max_duration: 15m
  proof: linted
  references:
    - https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-certs/

parameters:
  cluster:
    type: text_list
    description: How kubectl reaches the cluster.
    from: service.kubectl_options
    default: ["--kubeconfig=/etc/kubernetes/admin.conf"]
  local_server:
    type: text
    description: The API server of this node, past any load balancer.
    from: service.api_url
    default: https://127.0.0.1:6443
    pattern: "https://[A-Za-z0-9.:-]+"

diagnose:
  - name: it_expires_within_a_week
    type: command
    argv: [openssl, x509, -in, /etc/kubernetes/pki/apiserver.crt, -noout, -checkend, "604800"]
    expect_exit: 1
    timeout: 3s
  - name: the_authority_does_not
    type: command
    argv: [openssl, x509, -in, /etc/kubernetes/pki/ca.crt, -noout, -checkend, "604800"]
    timeout: 3s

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
  - name: it_is_about_to_expire
    type: command
    argv: [openssl, x509, -in, /etc/kubernetes/pki/apiserver.crt, -noout, -checkend, "2592000"]
    expect_exit: 1
    timeout_seconds: 10
    reason: Certificates with more than a month left are not renewed.
  - name: the_authority_is_valid
    type: command
    argv: [openssl, x509, -in, /etc/kubernetes/pki/ca.crt, -noout, -checkend, "2592000"]
    timeout_seconds: 10
    fail_action: escalate
    reason: An expired authority has to be replaced by a person.
  - name: kubeadm_manages_them
    type: command
    argv: [kubeadm, certs, check-expiration]
    timeout_seconds: 60
    fail_action: escalate

steps:
  - name: keep_the_old_ones
    type: command
    argv: [cp, --archive, --no-target-directory, /etc/kubernetes, "/var/backups/kubernetes-${incident.id}"]
    timeout_seconds: 30
    fail_action: escalate
  - name: renew_all
    type: command
    argv: [kubeadm, certs, renew, all]
    timeout_seconds: 120
    fail_action: escalate
  - name: find_etcd
    type: command
    argv: [crictl, ps, --quiet, --latest, --state, Running, --name, "^etcd$"]
    expect: result.stdout.matches('^([0-9a-f]{12,64})?$')
    timeout_seconds: 20
    fail_action: escalate
  - name: restart_etcd
    type: command
    when: steps.find_etcd.stdout != ''
    argv: [crictl, stop, --timeout, "30", "${steps.find_etcd.stdout}"]
    timeout_seconds: 60
    fail_action: escalate
    reason: The kubelet starts the static pod again, with its new certificate.
  - name: find_kube_apiserver
    type: command
    argv: [crictl, ps, --quiet, --latest, --state, Running, --name, "^kube-apiserver$"]
    expect: result.stdout.matches('^([0-9a-f]{12,64})?$')
    timeout_seconds: 20
    fail_action: escalate
  - name: restart_kube_apiserver
    type: command
    when: steps.find_kube_apiserver.stdout != ''
    argv: [crictl, stop, --timeout, "30", "${steps.find_kube_apiserver.stdout}"]
    timeout_seconds: 60
    fail_action: escalate
    reason: The kubelet starts the static pod again, with its new certificate.
  - name: find_kube_controller_manager
    type: command
    argv: [crictl, ps, --quiet, --latest, --state, Running, --name, "^kube-controller-manager$"]
    expect: result.stdout.matches('^([0-9a-f]{12,64})?$')
    timeout_seconds: 20
    fail_action: escalate
  - name: restart_kube_controller_manager
    type: command
    when: steps.find_kube_controller_manager.stdout != ''
    argv: [crictl, stop, --timeout, "30", "${steps.find_kube_controller_manager.stdout}"]
    timeout_seconds: 60
    fail_action: escalate
    reason: The kubelet starts the static pod again, with its new certificate.
  - name: find_kube_scheduler
    type: command
    argv: [crictl, ps, --quiet, --latest, --state, Running, --name, "^kube-scheduler$"]
    expect: result.stdout.matches('^([0-9a-f]{12,64})?$')
    timeout_seconds: 20
    fail_action: escalate
  - name: restart_kube_scheduler
    type: command
    when: steps.find_kube_scheduler.stdout != ''
    argv: [crictl, stop, --timeout, "30", "${steps.find_kube_scheduler.stdout}"]
    timeout_seconds: 60
    fail_action: escalate
    reason: The kubelet starts the static pod again, with its new certificate.

verification:
  - name: it_is_ready
    type: command
    argv: [kubectl, "${params.cluster}", "--server=${params.local_server}", get, --raw=/readyz]
    expect: result.stdout == 'ok'
    timeout_seconds: 10
    retries: 50
    retry_delay: 5s
    hold: 20s

no_rollback_reason: Certificates that have run out are of no use; they are kept in /var/backups.
