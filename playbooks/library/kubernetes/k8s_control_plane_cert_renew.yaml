metadata:
  name: k8s_control_plane_cert_renew
  version: "2.0.0"
  summary: Renew the kubeadm certificates of this node and restart its control plane pods.
  description: >
    Certificates of a kubeadm control plane have expired or expire within days: "x509: certificate has expired or is not
    yet valid", KubeClientCertificateExpiration fires, kubectl answers "You must be logged in to the server
    (Unauthorized)" or the API server refuses etcd. Renews all certificates that kubeadm manages on this node and
    restarts the static pods that use them.
  tags: [kubernetes, certificate, tls, kubeadm, control-plane]
  impact: change
  idempotent: true
  services: [kubernetes]
  not_when: [ingress certificate, ca certificate expired, clock skew]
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
    description: The options with which kubectl connects to the cluster.
    from: service.kubectl_options
    default: ["--kubeconfig=/etc/kubernetes/admin.conf"]
  local_server:
    type: text
    description: The URL of this node's API server, bypassing any load balancer.
    from: service.api_url
    default: https://127.0.0.1:6443
    pattern: "https://[A-Za-z0-9.:-]+"

diagnose:
  - name: expires_within_a_week
    type: command
    argv: [openssl, x509, -in, /etc/kubernetes/pki/apiserver.crt, -noout, -checkend, "604800"]
    expect_exit: 1
    timeout: 3s
  - name: ca_outlasts_a_week
    type: command
    argv: [openssl, x509, -in, /etc/kubernetes/pki/ca.crt, -noout, -checkend, "604800"]
    timeout: 3s

pre_execution_checks:
  - use: severity_warrants_action
  - name: expires_within_a_month
    type: command
    argv: [openssl, x509, -in, /etc/kubernetes/pki/apiserver.crt, -noout, -checkend, "2592000"]
    expect_exit: 1
    timeout: 10s
    reason: Certificates with more than 30 days left are not renewed.
  - name: ca_outlasts_a_month
    type: command
    argv: [openssl, x509, -in, /etc/kubernetes/pki/ca.crt, -noout, -checkend, "2592000"]
    timeout: 10s
    fail_action: escalate
    reason: An operator must replace an expiring CA.
  - name: kubeadm_manages_certificates
    type: command
    argv: [kubeadm, certs, check-expiration]
    timeout: 60s
    fail_action: escalate

steps:
  - name: back_up_certificates
    type: command
    argv: [cp, --archive, --no-target-directory, /etc/kubernetes, "/var/backups/kubernetes-${incident.id}"]
    fail_action: escalate
  - name: renew_certificates
    type: command
    argv: [kubeadm, certs, renew, all]
    timeout: 120s
    fail_action: escalate
  - use: k8s_restart_static_pod
    name: etcd
    with: { container: etcd }
  - use: k8s_restart_static_pod
    name: apiserver
    with: { container: kube-apiserver }
  - use: k8s_restart_static_pod
    name: controller_manager
    with: { container: kube-controller-manager }
  - use: k8s_restart_static_pod
    name: scheduler
    with: { container: kube-scheduler }

verification:
  - name: api_server_is_ready
    type: command
    argv: [kubectl, "${params.cluster}", "--server=${params.local_server}", get, --raw=/readyz]
    expect: result.stdout == 'ok'
    timeout: 10s
    retries: 50
    retry_delay: 5s
    hold: 20s

no_rollback_reason: The old certificates expire within 30 days, so they are not restored. A copy is in /var/backups.
