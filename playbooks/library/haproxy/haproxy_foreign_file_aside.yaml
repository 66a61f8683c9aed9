metadata:
  name: haproxy_foreign_file_aside
  version: "2.0.0"
  summary: Move a file that is not a certificate out of HAProxy's certificate directory, and start it.
  description: >
    HAProxy is down and does not start, since a file that is no certificate was left in its directory of certificates,
    of which it reads every file: "unable to load certificate from file '/etc/haproxy/certs/shop.csr'", a request, a
    note, a README or a script; haproxy.service failed with result exit-code, its health check gets "connection
    refused". Sets that one file aside, and starts HAProxy with the certificates that are there.
  tags: [haproxy, tls, certificate, directory, csr, crt, start]
  impact: change
  idempotent: true
  proof: proven
  services: [haproxy]
  not_when: [permission denied, unknown keyword, no private key found]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
    events:
      - { kind: unit_failed, unit: haproxy.service, result: exit-code }
      - { kind: health_check_failed, service: "*haproxy*", cause: refused }
    logs:
      - "unable to load certificate from file"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://docs.haproxy.org/2.6/configuration.html#5.1-crt

parameters:
  unit:
    type: text
    description: The server's unit.
    from: service.unit
    default: haproxy.service
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  configuration:
    type: text
    description: The main configuration file.
    from: service.haproxy_conf
    default: /etc/haproxy/haproxy.cfg
    pattern: /[A-Za-z0-9_./@-]+
  foreign: { obsolete: true }
  directory_of: { obsolete: true }

target:
  unit: ${params.unit}
  config_test: "${['haproxy', '-c', '-f', params.configuration]}"

diagnose:
  - use: config_is_rejected
    with:
      message: load certificate from file '\S*(/[\w-]+|\.(csr|req|txt|md|cnf|conf|cfg|srl|log|sh|json|ya?ml|tmp|swp))'
  - use: unit_failed_to_run

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_start_after_repair
  - use: config_is_still_rejected
    with:
      message: load certificate from file '\S*(/[\w-]+|\.(csr|req|txt|md|cnf|conf|cfg|srl|log|sh|json|ya?ml|tmp|swp))'
  - name: stray
    type: value
    values:
      path: checks.config_is_still_rejected.output.capture("certificate from file '([\\w.@/-]+)'").replace('//', '/')
      directory: result.path.dirname()
    expect: result.directory.startsWith('/etc/') && !result.path.contains('/../')
    fail_action: escalate
  - name: reads_whole_directory
    type: inspect
    source: lines
    path: ${params.configuration}
    pattern: ^[^#]*\bcrt\s+${checks.stray.directory.quoteRegex()}/?(\s|$)
    select: item.number
    expect: result.count > 0
    fail_action: escalate
    reason: A file that the configuration names is meant to be a certificate.
  - use: only_root_controls_path
    with: { path: "${checks.stray.path}" }
  - name: certificates
    type: inspect
    source: files
    path: ${checks.stray.directory}/*
    follow: true
    where: item.type == 'file' && item.text.matches('BEGIN .*(CERTIFICATE|PRIVATE KEY)-----')
    select: item.name
    expect: result.count > 0 && !(checks.stray.path.basename() in result.items)
    fail_action: escalate
    reason: The file must hold neither a certificate nor a key, and others must remain that do.

steps:
  - use: set_files_aside
    with: { directory: "${checks.stray.directory}", files: "${[checks.stray.path]}" }

verification:
  - use: service_is_healthy

rollback:
  - use: put_files_back
    with: { directory: "${checks.stray.directory}", files: "${[checks.stray.path]}" }
