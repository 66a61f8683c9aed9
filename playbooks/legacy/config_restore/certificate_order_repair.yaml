metadata:
  name: certificate_order_repair
  version: "2.0.0"
  ranked: false
  summary: Reorder or separate the certificates in a chain file, and start nginx or HAProxy.
  description: >
    nginx or HAProxy is down and does not start since its certificate was renewed: SSL_CTX_use_PrivateKey(
    "/etc/nginx/ssl/shop.key") failed, "key values mismatch", "cannot load certificate", "bad end line",
    "inconsistencies between private key and certificate loaded", "unable to load certificate from file"; its unit
    failed with result exit-code and its health check gets "connection refused". The new certificate and those of its
    authority were put into one file in the wrong order, or without the end of a line between them. Sets them in order,
    tests the configuration and starts the server.
  tags: [tls, certificate, chain, bundle, order, intermediate, renewal]
  impact: change
  idempotent: true
  services: [nginx, haproxy]
  not_when: [permission denied, unknown directive]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
    events: [{ kind: unit_failed, unit: [nginx.service, haproxy.service], result: exit-code }]
    logs:
      - "key values mismatch"
      - "cannot load certificate .*bad end line"
      - "inconsistencies between private key and certificate"
      - "unable to load certificate from file"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://nginx.org/en/docs/http/configuring_https_servers.html#chains
    - https://docs.haproxy.org/2.6/configuration.html#5.1-crt

parameters:
  unit:
    type: text
    description: The unit that does not start.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  config_test: { type: text_list, description: Replaces the usual test of the configuration., default: [] }
  blamed: { obsolete: true }
  certificate_of_key: { obsolete: true }
  in_order: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  - use: config_is_rejected
    with:
      message: key values mismatch|bad end line|inconsistencies between private key|unable to load certificate from file
  - use: unit_failed_to_run
  - name: some_file_holds_a_chain
    type: inspect
    source: files
    path: [/etc/nginx, /etc/haproxy, /etc/ssl/private]
    depth: 4
    where: item.type == 'file' && item.text.matches('(?s)END CERTIFICATE.*BEGIN CERTIFICATE')
    select: item.path
    expect: "result.count > 0 ? null : false"
    reason: A single certificate that is rejected belongs to another key.

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_start_after_repair
  - { name: test, type: service, operation: test_config, argv: "${params.config_test}", expect: "!result.valid" }
  - name: blamed
    type: value
    values:
      by_nginx: checks.test.output.captures(r'"(/[^"]+)".*(?:key values mismatch|bad end line)')
      by_haproxy: checks.test.output.captures(r"(?:certificate loaded|load certificate from file) '(/[^']+)'")
      paths: (result.by_nginx + result.by_haproxy).distinct()
    expect: size(result.paths) == 1
    fail_action: escalate
  # For a mismatch, nginx names the key. Its certificate is usually on the line before it in the configuration.
  - name: certificates_of_key
    type: inspect
    source: lines
    path: /etc/nginx
    depth: 3
    pattern: ^\s*ssl_certificate_key\s+"?${checks.blamed.paths[0].quoteRegex()}"?\s*;
    select: item.previous.capture(r'^\s*ssl_certificate\s+"?([^\s";]+)')
  - name: chain
    type: value
    values:
      path: >-
        (checks.certificates_of_key.count > 0 ? checks.certificates_of_key.items : checks.blamed.paths)
        .distinct().join(' ')
      block: "'-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----'"
    expect: result.path.matches(r'^/etc/[\w./@-]+$') && !result.path.contains('/../')
    fail_action: escalate
  - { use: only_root_controls_path, with: { path: "${checks.chain.path}" } }
  - name: layout
    type: inspect
    source: files
    path: ${checks.chain.path}
    where: size(item.text.captures('BEGIN CERTIFICATE')) in [2, 3, 4]
    select: "{'joints': size(item.text.captures('----------BEGIN')), 'has_key': item.text.contains('PRIVATE KEY')}"
    expect: result.count == 1 && (result.items[0].joints <= 1 || !result.items[0].has_key)
    fail_action: escalate
    reason: Hale repairs chains of 2 to 4 certificates. Edits on both sides of a key would put it into the journal.

steps:
  - name: separate_certificates
    type: file
    when: checks.layout.items[0].joints > 0
    operation: replace
    path: ${checks.chain.path}
    pattern: "(-----)(-----BEGIN )"
    replacement: '\1\n\2'
  - name: reverse_certificates
    type: file
    when: checks.layout.items[0].joints == 0
    operation: replace
    path: ${checks.chain.path}
    pattern: (${checks.chain.block}\s+)(${checks.chain.block}\s+)?(${checks.chain.block}\s+)?(${checks.chain.block})\s*
    replacement: '\4\n\3\2\1'
  - { name: test_config, type: service, operation: test_config, argv: "${params.config_test}" }
  - { name: start, type: service, operation: start, timeout: 60s }

verification:
  - use: service_is_healthy
    fail_action: escalate
    reason: The server accepts the repaired file, and could not start again with the old one.
