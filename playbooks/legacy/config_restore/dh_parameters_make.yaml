metadata:
  name: dh_parameters_make
  version: "2.0.0"
  ranked: false
  summary: Write the standard Diffie-Hellman parameters to the missing file, and start nginx or HAProxy.
  description: >
    nginx or HAProxy is down and does not start since its file of Diffie-Hellman parameters is gone or empty:
    BIO_new_file("/etc/nginx/dhparam.pem") failed, PEM_read_bio_DHparams() failed, "unable to load DH parameters from
    file", its unit failed with result exit-code, and its health check gets "connection refused". The site was moved or
    restored without it, or somebody cleaned up. They are no secret and belong to no certificate: writes those of RFC
    7919 into that file, and starts the server.
  tags: [tls, ssl, dhparam, diffie-hellman, missing, nginx, haproxy]
  impact: change
  idempotent: true
  services: [nginx, haproxy]
  not_when: [permission denied, certificate has expired, address already in use]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
    events:
      - { kind: unit_failed, result: [exit-code, protocol, start-limit-hit] }
      - { kind: health_check_failed, cause: refused }
    logs:
      - "BIO_new_file\\(.*failed"
      - "DHparams\\(.*failed"
      - "unable to load DH parameters"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://nginx.org/en/docs/http/ngx_http_ssl_module.html#ssl_dhparam
    - https://www.rfc-editor.org/rfc/rfc7919

parameters:
  misses: { obsolete: true }

diagnose:
  - name: log_reports_unreadable_file
    type: journal
    when: has(service.unit)
    since: 15m
    pattern: (BIO_new_file|PEM_read_bio_DHparams)\("/etc/.*failed|unable to load DH parameters from file </etc/
    expect: result.count > 0
    timeout: 3500ms
  - use: unit_failed_to_run

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_start_after_repair
  - name: error
    type: journal
    since: 1h
    pattern: (BIO_new_file|PEM_read_bio_DHparams)\("/etc/.*failed|unable to load DH parameters from file </etc/
    limit: 1
    expect: result.count > 0
    fail_action: escalate
  - name: file
    type: value
    verified: The following checks require that the configuration names the file, and that it has no content.
    values:
      path: checks.error.lines[0].capture(r'["<](/etc/[\w./@-]+)[">]')
    expect: result.path != '' && !result.path.contains('/..')
    fail_action: escalate
  - name: configuration_names_it
    type: inspect
    source: lines
    path: [/etc/nginx, /etc/haproxy, /etc/letsencrypt/*.conf]
    depth: 3
    pattern: ^[^#]*(?:ssl_dhparam|ssl-dh-param-file)\s+["']?([^\s"';]+)
    where: item.groups[0].basename() == checks.file.path.basename()
    select: item.path
    expect: result.count > 0
    fail_action: escalate
    reason: A log line alone must not cause a file to be created.
  - { use: only_root_controls_path, with: { path: "${checks.file.path.dirname()}" } }
  - name: is_missing_or_empty
    type: inspect
    source: files
    path: ${checks.file.path}
    where: item.type != 'file' || item.size_bytes > 0
    expect: result.count == 0
    fail_action: escalate
    reason: A symbolic link may refer to a file that will return, and other content may be needed.
  - name: standard_group
    type: command
    argv: [openssl, genpkey, -genparam, -algorithm, DH, -pkeyopt, "group:ffdhe2048"]
    fail_action: escalate

steps:
  - name: write_parameters
    type: file
    operation: write
    path: ${checks.file.path}
    content: "${checks.standard_group.stdout}\n"
    mode: "0644"
  - { name: start, type: service, operation: start, timeout: 60s }

verification:
  - use: service_is_healthy
    with: { hold: 3s }
    fail_action: escalate
    reason: The server has started with the new file, and could not start again without it.
