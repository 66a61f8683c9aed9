metadata:
  name: cert_renewal
  version: "1.0.2"
  description: >
    A TLS certificate is about to expire or has expired, and nothing renewed it: the check tells
    "certificate expires in 3 days", certbot's or the CA client's timer has failed, the file on disk
    is as old as what the server shows. Runs the configured renewal command, makes sure that the new
    certificate is for the same name and good for long, has the server read it, and checks what new
    connections get.
  tags: [tls, ssl, certificate, expiry, renewal, certbot, acme]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - certificate is revoked
    - certificate of another host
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
    description: The file of the certificate that the server is to show, in PEM, its own certificate first.
    from: service.certificate
    default: none
    pattern: "none|/[A-Za-z0-9_./@-]+"
  address:
    type: text
    description: Where the server speaks TLS.
    from: service.tls_address
    default: 127.0.0.1:443
    pattern: "[A-Za-z0-9_.\\[\\]:-]+:[0-9]+"
  starttls:
    type: text_list
    description: How TLS is asked for, where the server speaks another protocol first; `starttls` of the service says it.
    from: >-
      has(service.starttls) ? ['-starttls', service.starttls] :
      service.?software.orValue('').matches('(?i)^(postgres|pgbouncer|timescale)') || service.?tls_address.orValue('').endsWith(':5432') ? ['-starttls', 'postgres'] :
      service.?software.orValue('').matches('(?i)^(mysql|mariadb|percona)') || service.?tls_address.orValue('').endsWith(':3306') ? ['-starttls', 'mysql'] :
      service.?tls_address.orValue('').matches(':(25|587)$') ? ['-starttls', 'smtp'] :
      service.?tls_address.orValue('').endsWith(':143') ? ['-starttls', 'imap'] :
      service.?tls_address.orValue('').endsWith(':389') ? ['-starttls', 'ldap'] : []
    default: []
  server_name:
    type: text
    description: The name that clients ask for.
    from: service.tls_name
    default: localhost
    pattern: "[A-Za-z0-9_.-]+"
  min_days:
    type: integer
    description: A certificate that is good for less is about to expire.
    from: service.certificate_min_days
    default: 14
    min: 1
    max: 365

diagnose:
  - name: probe_the_certificate_on_disk_is_about_to_expire
    measures: true
    type: command
    when: params.certificate != 'none'
    argv: [openssl, x509, -noout, -checkend, "${params.min_days * 86400}", -in, "${params.certificate}"]
    expect_exit: 1
    reason: Where the file is good already, only the server has to read it again.
  - name: probe_it_can_be_renewed_here
    type: condition
    condition: params.certificate != 'none' && has(service.renew_command)
  - name: the_ca_does_not_say_wait
    type: condition
    condition: >-
      !incident.events.exists(e, e.message.matches('(?i)(rate.?limit|too many (failed |new )?(authori[sz]ations|certificates|registrations|orders|requests)|retry.?after)'))
  - name: it_is_for_that_name
    type: command
    when: params.certificate != 'none'
    argv: [openssl, x509, -noout, -checkhost, "${params.server_name}", -in, "${params.certificate}"]
    expect: result.stdout.contains('does match')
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
  - name: it_can_be_renewed_here
    type: condition
    condition: params.certificate != 'none' && has(service.renew_command) && (has(service.unit) || has(service.reload_command))
    fail_action: escalate
    reason: Configure `certificate`, `renew_command`, and `unit` or `reload_command` of this service.
  - name: the_certificate_on_disk_is_about_to_expire
    type: command
    argv: [openssl, x509, -noout, -checkend, "${params.min_days * 86400}", -in, "${params.certificate}"]
    expect_exit: 1
    timeout_seconds: 5
    fail_action: escalate
    reason: CAs count how often a certificate is asked for; one that is good is not renewed.
  - name: the_ca_has_not_said_wait
    type: condition
    condition: >-
      !incident.events.exists(e, e.message.matches('(?i)(rate.?limit|too many (failed |new )?(authori[sz]ations|certificates|registrations|orders|requests)|retry.?after)'))
    fail_action: escalate
    reason: Who asks again before the time is over is counted again, and waits longer.

steps:
  - name: renew
    type: command
    argv: ["${service.renew_command}"]
    timeout: 5m
    fail_action: escalate
  - name: the_new_one_is_good
    type: command
    argv: [openssl, x509, -noout, -checkend, "${params.min_days * 86400}", -in, "${params.certificate}"]
    timeout_seconds: 5
    retries: 3
    fail_action: escalate
  - name: the_new_one_is_for_that_name
    type: command
    argv: [openssl, x509, -noout, -checkhost, "${params.server_name}", -in, "${params.certificate}"]
    expect: result.stdout.contains('does match')
    timeout_seconds: 5
    fail_action: escalate
  - name: on_disk
    type: command
    argv: [openssl, x509, -in, "${params.certificate}"]
    timeout_seconds: 5
    fail_action: escalate
  - name: reload_by_command
    type: command
    when: has(service.reload_command)
    argv: ["${service.reload_command}"]
    timeout_seconds: 60
    fail_action: escalate
  - name: reload_the_unit
    type: systemd_unit
    when: "!has(service.reload_command)"
    unit: ${service.unit}
    operation: reload
    timeout_seconds: 60
    fail_action: escalate

verification:
  - name: new_connections_get_the_new_one
    type: command
    argv: [openssl, s_client, "${params.starttls}", -connect, "${params.address}", -servername, "${params.server_name}"]
    expect: result.stdout.contains(steps.on_disk.stdout)
    timeout_seconds: 10
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: it_still_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 10
    retry_delay: 500ms
    hold: 2s

no_rollback_reason: Nobody wants the expiring certificate back; the CA's client keeps the one before.
