metadata:
  name: cert_self_signed_renewal
  version: "2.0.0"
  summary: Sign an expired self-signed certificate again with its own key, and reload nginx or Apache.
  description: >
    The self-signed TLS certificate of an internal site has expired: "certificate has expired", "SSL certificate
    problem", and neither an authority nor a renewal job stands behind it that could send a new one. Signs it again with
    its own key, for the same names, has nginx or Apache read it, and watches until the check that told is content.
  tags: [tls, ssl, certificate, self-signed, expired, renewal]
  impact: change
  requires: [openssl >= 3.0]
  idempotent: true
  proof: proven
  services: []
  not_when: [certificate is revoked, unable to get local issuer certificate]
  signature:
    series: [{ metric: check.state, direction: above }, { metric: health.up, direction: below }]
    logs:
      - "certificate .*(has expired|expired)"
      - "certificate.?verify.?failed.*expired"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://docs.openssl.org/3.0/man1/openssl-x509/

parameters:
  places:
    type: text_list
    description: The directories that hold the server's certificates.
    default: [/etc/nginx, /etc/apache2, /etc/httpd, /etc/ssl, /etc/pki/tls]
  its_configuration:
    type: text_list
    description: The directories that hold the server's configuration.
    from: "['/etc/' + service.unit.capture('^(nginx|apache2|httpd)')].filter(path, path != '/etc/')"
    default: []
  config_test: { type: text_list, description: Replaces the usual test of the configuration., default: [] }
  days: { type: integer, description: The new validity. Browsers reject more than 398., default: 365, min: 7, max: 398 }
  expired_and_self_signed: { obsolete: true }
  health_check: { obsolete: true }

target: { certificate_places: "${params.places}" }

diagnose:
  - name: served_certificate_has_expired
    type: condition
    condition: >-
      params.its_configuration != [] && !has(service.renew_command) &&
      facts.?certificate.?on_disk.?is_served.orValue(false) && facts.certificate.days_left < 0
  - name: is_self_signed
    type: command
    when: facts.?certificate.?on_disk.?days_left.orValue(0) < 0
    argv: [openssl, verify, -no_check_time, -no-CApath, -no-CAstore,
      -CAfile, "${facts.certificate.on_disk.path}", "${facts.certificate.on_disk.path}"]
    expect_exit: [0, 1, 2]
    expect: result.exit == 0
    measures: true
  - name: check_reports_expiry
    type: condition
    condition: >-
      incident.events.exists(e, e.kind == 'health_check_failed' && e.fields.cause == 'certificate_expired' ||
      e.kind == 'check_failed' && e.message.matches('(?i)certificate .*expired'))

pre_execution_checks:
  - use: severity_warrants_action
  - name: reported_by_check
    type: condition
    condition: >-
      incident.events.exists(e, e.kind == 'health_check_failed' && e.fields.cause == 'certificate_expired' ||
      e.kind == 'check_failed' && e.message.matches('(?i)certificate .*expired'))
    fail_action: escalate
  - name: is_supported_server
    type: condition
    condition: params.its_configuration != [] && !has(service.renew_command)
    fail_action: escalate
  - name: certificate
    type: value
    values: { path: facts.certificate.on_disk.path }
    expect: facts.certificate.on_disk.is_served && facts.certificate.days_left < 0
    fail_action: escalate
  - name: file_holds_one_certificate
    type: inspect
    source: lines
    path: ${checks.certificate.path}
    pattern: "-----BEGIN "
    select: item.number
    expect: result.count == 1 && !checks.certificate.path.startsWith('/etc/ssl/certs/')
    fail_action: escalate
    reason: A file with a chain or a key, or in the host's trust store, is left to an operator.
  - name: signed_by_itself
    type: command
    argv: [openssl, verify, -no_check_time, -no-CApath, -no-CAstore,
      -CAfile, "${checks.certificate.path}", "${checks.certificate.path}"]
    fail_action: escalate
  - name: does_not_name_its_serial
    type: command
    argv: [openssl, x509, -noout, -text, -in, "${checks.certificate.path}"]
    expect: result.stdout.contains('Validity') && !result.stdout.matches('(?m)^ +serial:[0-9A-F]')
    fail_action: escalate
    reason: With a new serial number, its authority key identifier would no longer match.
  - name: key
    type: inspect
    source: lines
    path: ${params.its_configuration}
    depth: 3
    pattern: (?i)^\s*(?:ssl_certificate_key|SSLCertificateKeyFile)\s+"?(/[^\s";]+)
    where: item.previous.capture(r'^[^#/]*(/[^\s";]+)') == checks.certificate.path
    select: item.groups[0]
    expect: size(result.items.distinct()) == 1
    fail_action: escalate
    reason: The configuration must name the key on the line after the certificate.
  - { use: only_root_controls_path, name: certificate_is_protected, with: { path: "${checks.certificate.path}" } }
  - { use: only_root_controls_path, name: key_is_protected, with: { path: "${checks.key.items[0]}" } }
  - { use: key_matches_certificate, with: { certificate: "${checks.certificate.path}", key: "${checks.key.items[0]}" } }
  - { use: config_is_valid, with: { command: "${params.config_test}" } }

steps:
  - { name: serial, type: command, argv: [openssl, rand, -hex, "15"], reason: Browsers reject a reused serial number. }
  - name: sign
    type: command
    argv: [openssl, x509, -in, "${checks.certificate.path}", -signkey, "${checks.key.items[0]}", -passin, "pass:",
      -days, "${params.days}", -set_serial, "0x1${steps.serial.stdout.trim()}"]
  - name: install
    type: file
    operation: write
    path: ${checks.certificate.path}
    content: "${steps.sign.stdout}\n"
    validate: [openssl, verify, -no-CApath, -no-CAstore, -CAfile, "${checks.certificate.path}",
      "${checks.certificate.path}"]
  - { name: test_config, type: service, operation: test_config, argv: "${params.config_test}" }
  - { name: reload, type: service, operation: reload, timeout: 60s }

verification:
  - { name: renewal_is_served, type: condition, condition: facts.certificate.days_left > 0, retries: 10 }
  - use: check_passes
  - use: health_check_recovers

rollback:
  - { name: reload_old_certificate, type: service, operation: reload, undoes: reload }
