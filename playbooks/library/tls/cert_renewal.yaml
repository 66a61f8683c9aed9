metadata:
  name: cert_renewal
  version: "2.0.0"
  summary: Run the service's renewal command for an expiring certificate, and reload the server.
  description: >
    A TLS certificate is about to expire or has expired, and nothing renewed it: the check tells "certificate expires in
    3 days", certbot's or the CA client's timer has failed, the file on disk is as old as what the server shows. Runs
    the configured renewal command, makes sure that the new certificate is for the same name and good for long, has the
    server read it, and checks what new connections get.
  tags: [tls, ssl, certificate, expiry, renewal, certbot, acme]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [certificate is revoked, certificate of another host]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: below }
      - { metric: "custom.certificate_*", direction: below }
      - { metric: probe_ssl_earliest_cert_expiry, direction: below }
      - { metric: certmanager_certificate_expiration_timestamp_seconds, direction: below }
    logs:
      - "certificate .*(has expired|will expire|expires|expired)"
      - "(renewal|renew) .*(failed|error)"
      - "unit .*(certbot|renew|acme).* failed"
  max_route: execute
  scope: service
  max_duration: 10m
  references:
    - https://eff-certbot.readthedocs.io/en/stable/using.html#renewing-certificates
    - https://docs.openssl.org/3.0/man1/openssl-x509/

parameters:
  certificate:
    type: text
    description: The PEM file that the server should present, with its own certificate first.
    from: service.certificate
    default: none
    pattern: "none|/[A-Za-z0-9_./@-]+"
  address:
    type: text
    description: Where the server accepts TLS.
    from: service.tls_address
    default: 127.0.0.1:443
    pattern: "[A-Za-z0-9_.\\[\\]:-]+:[0-9]+"
  starttls: { type: text_list, description: "`[-starttls, PROTOCOL]`. By default the service's.", default: [] }
  server_name:
    type: text
    description: The name that clients request.
    from: service.tls_name
    default: localhost
    pattern: "[A-Za-z0-9_.-]+"
  min_days:
    type: integer
    description: A certificate with fewer days left is renewed.
    from: service.certificate_min_days
    default: 14
    min: 1
    max: 365

target:
  certificate: ${params.certificate}
  tls_address: ${params.address}
  tls_name: ${params.server_name}
  starttls: "${size(params.starttls) == 2 ? params.starttls[1] : ''}"

diagnose:
  - name: file_expires_soon
    type: command
    when: params.certificate != 'none'
    argv: [openssl, x509, -noout, -checkend, "${params.min_days * 86400}", -in, "${params.certificate}"]
    expect_exit: 1
    measures: true
    reason: If the file was renewed already, the server only needs a reload.
  - { name: has_renew_command, type: condition, condition: params.certificate != 'none' && has(service.renew_command) }
  - use: no_rate_limit_is_reported
  - name: file_covers_the_name
    type: command
    when: params.certificate != 'none'
    argv: [openssl, x509, -noout, -checkhost, "${params.server_name}", -in, "${params.certificate}"]
    expect: result.stdout.contains('does match')
    weight: weak

pre_execution_checks:
  - use: severity_warrants_action
  - name: can_renew_and_reload
    type: condition
    condition: >-
      params.certificate != 'none' && has(service.renew_command) && (has(service.unit) || has(service.reload_command))
    fail_action: escalate
    reason: Configure the service's `certificate`, `renew_command`, and `unit` or `reload_command`.
  - name: file_still_expires_soon
    type: command
    argv: [openssl, x509, -noout, -checkend, "${params.min_days * 86400}", -in, "${params.certificate}"]
    expect_exit: 1
    fail_action: escalate
    reason: Certificate authorities limit requests, so a valid certificate is not renewed.
  - { use: no_rate_limit_is_reported, name: not_rate_limited }

steps:
  - { name: renew, type: command, argv: ["${service.renew_command}"], timeout: 5m }
  - name: renewal_lasts
    type: command
    argv: [openssl, x509, -noout, -checkend, "${params.min_days * 86400}", -in, "${params.certificate}"]
    retries: 3
  - name: renewal_covers_the_name
    type: command
    argv: [openssl, x509, -noout, -checkhost, "${params.server_name}", -in, "${params.certificate}"]
    expect: result.stdout.contains('does match')
  - { name: reload, type: service, operation: reload, timeout: 60s }

verification:
  - { name: renewal_is_served, type: condition, condition: facts.certificate.on_disk.is_served, retries: 10, hold: 2s }
  - use: service_is_healthy

no_rollback_reason: An issued certificate cannot be returned, and the previous one is about to expire.
