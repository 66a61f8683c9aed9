metadata:
  name: cert_reload
  version: "2.1.0"
  summary: Reload a server to serve its renewed TLS certificate, or restart it if the old one has expired.
  description: >
    A server still shows its old TLS certificate, which has expired or soon will, although a renewed one is on disk
    already: "certificate has expired" or "expires in 2 days" is reported by clients and checks after the renewal
    went through, because nobody told the server to read the file again. Compares the served certificate with the
    one on disk, reloads the server, and checks that new connections get the new certificate.
  tags: [tls, ssl, certificate, expired, reload, renewed]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - certificate is revoked
    - certificate on disk is about to expire
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: check.value, direction: below }
      - { metric: "custom.certificate_*", direction: below }
      - { metric: probe_ssl_earliest_cert_expiry, direction: below }
    events: [{ kind: health_check_failed, cause: certificate_expired }]
    logs:
      - "certificate .*(has expired|will expire|expires|expired)"
      - "(serves|shows|presents) .*(old|other|outdated|stale) certificate"
      - "certificate .*(differs from|older than|not the one).*disk"
      - "certificate.?verify.?failed"
  max_route: execute
  scope: service
  max_duration: 15m
  references:
    - https://docs.openssl.org/3.0/man1/openssl-s_client/
    - https://docs.openssl.org/3.0/man1/openssl-x509/

parameters:
  certificate:
    type: text
    description: The PEM file that the server should present. With `none`, Hale searches `places`.
    from: service.certificate
    default: none
    pattern: "none|/[A-Za-z0-9_./@-]+"
  places:
    type: text_list
    description: The directories to search for a renewed certificate.
    from: "[service.certificate_dir]"
    default: [/etc, /opt, /srv, /usr/local]
  address:
    type: text
    description: Where the server accepts TLS. By default its `tls_address`, `health_url` or listening ports.
    default: ""
    pattern: "([A-Za-z0-9_.\\[\\]:-]+:[0-9]+)?"
  server_name: { type: text, description: The name that clients request. By default `tls_name`., default: "" }
  starttls: { type: text_list, description: "`[-starttls, PROTOCOL]`. By default the service's.", default: [] }
  min_days:
    type: integer
    description: The days that the certificate on disk must have left, and that the served one must not.
    from: service.certificate_min_days
    default: 14
    min: 1
    max: 365
  config_test: { type: text_list, description: Replaces the usual test of the configuration., default: [] }
  its_configuration: { obsolete: true }
  health_check: { obsolete: true }
  own_program: { obsolete: true }
  no_authority: { obsolete: true }
  since_its_start: { obsolete: true }
  told: { obsolete: true }
  port_of_it: { obsolete: true }
  same_name: { obsolete: true }
  redis: { obsolete: true }
  mysql: { obsolete: true }
  names_lost: { obsolete: true }

target:
  certificate: ${params.certificate}
  certificate_places: ${params.places}
  tls_address: ${params.address}
  tls_name: ${params.server_name}
  starttls: "${size(params.starttls) == 2 ? params.starttls[1] : ''}"

diagnose:
  - name: renewal_is_not_served
    type: condition
    condition: >-
      has(facts.certificate) && has(facts.certificate.on_disk) && !facts.certificate.on_disk.is_served &&
      facts.certificate.on_disk.days_left >= params.min_days
    measures: true
  - name: served_one_expires
    type: condition
    when: has(facts.certificate) && facts.certificate.days_left < params.min_days
    condition: has(facts.certificate.on_disk) && facts.certificate.on_disk.days_left >= params.min_days
    weight: decisive

pre_execution_checks:
  - name: renewal_is_on_disk
    type: condition
    condition: has(facts.certificate) && facts.certificate.?on_disk.?days_left.orValue(0) >= params.min_days
    fail_action: escalate
    reason: No renewed certificate was found. Set `certificate` and `tls_address` of the service.
  - { name: not_served_yet, type: condition, condition: "!facts.certificate.on_disk.is_served" }
  - name: clients_will_accept_it
    type: condition
    condition: >-
      facts.certificate.on_disk.is_trusted && facts.certificate.on_disk.missing_names == [] &&
      facts.certificate.on_disk.key != 'mismatched'
    fail_action: escalate
    reason: It has an untrusted issuer, lacks a name of the current certificate, or came without its key.
  - use: config_is_valid
    with: { command: "${params.config_test}" }
  - name: restart_is_justified
    type: condition
    when: "!has(service.reload_command) && !facts.?unit.?can_reload.orValue(false)"
    condition: >-
      facts.certificate.days_left < 0 && facts.certificate.on_disk.key == 'matches' && facts.service.product == ''
    fail_action: escalate
    reason: Without a reload, Hale restarts only an application whose certificate has expired. Set `reload_command`.

steps:
  - name: replace_valid_certificate
    type: service
    when: facts.certificate.days_left >= params.min_days
    impact: change
    operation: reload
    reason: The served certificate has time left, so the new one may be staged for a later day.
  - name: reload
    type: service
    when: >-
      (has(service.reload_command) || facts.?unit.?can_reload.orValue(false)) &&
      facts.certificate.days_left < params.min_days
    operation: reload
  - name: restart
    type: service
    when: "!has(service.reload_command) && !facts.?unit.?can_reload.orValue(false)"
    operation: restart
    timeout: 90s

verification:
  - { name: renewal_is_served, type: condition, condition: facts.certificate.on_disk.is_served, retries: 5, hold: 1s }
  - use: service_is_healthy

no_rollback_reason: The previous certificate is about to expire, and may no longer be on disk.
