metadata:
  name: default_certificate_make
  version: "2.0.0"
  requires: [make-ssl-cert]
  summary: Regenerate Debian's default self-signed certificate and key, and start the service.
  description: >
    PostgreSQL, a mail server or a web server does not start any more, since the certificate or key that Debian's
    ssl-cert makes for each host is gone: 'could not load server certificate file
    "/etc/ssl/certs/ssl-cert-snakeoil.pem": No such file or directory', "ssl-cert-snakeoil.key: No such file", its unit
    failed with result protocol or exit-code. Somebody cleaned up /etc/ssl, or the host was made from an image without
    them. Makes both anew with make-ssl-cert and starts the service. It is self-signed and was never one that clients
    check.
  tags: [tls, ssl, certificate, snakeoil, missing, postgresql]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [permission denied, certificate has expired, a certificate of an authority is missing]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: database.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
    events:
      - { kind: unit_failed, result: [exit-code, protocol, start-limit-hit] }
      - { kind: database_unavailable, product: postgresql, cause: [refused, timeout] }
      - { kind: health_check_failed, cause: refused }
    logs:
      - "ssl-cert-snakeoil.*no such file"
      - "no such file.*ssl-cert-snakeoil"
      - "could not load (server certificate|private key) file .*no such file"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://manpages.debian.org/make-ssl-cert.8
    - https://www.postgresql.org/docs/current/ssl-tcp.html

diagnose:
  - name: certificate_or_key_is_missing
    type: inspect
    source: files
    path: [/etc/ssl/certs/ssl-cert-snakeoil.pem, /etc/ssl/private/ssl-cert-snakeoil.key]
    select: item.path
    expect: result.count < 2
  - name: log_reports_it
    type: journal
    when: has(service.unit)
    since: 15m
    pattern: (?i)ssl-cert-snakeoil.{0,80}no such file|no such file.{0,80}ssl-cert-snakeoil
    expect: result.count > 0
    timeout: 3500ms
  - use: unit_failed_to_run

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_start_after_repair
  - name: service_needs_it
    type: journal
    since: 1h
    pattern: (?i)ssl-cert-snakeoil.{0,80}no such file|no such file.{0,80}ssl-cert-snakeoil
    expect: result.count > 0
    fail_action: escalate
  - name: remaining
    type: inspect
    source: files
    path: [/etc/ssl/certs/ssl-cert-snakeoil.pem, /etc/ssl/private/ssl-cert-snakeoil.key]
    select: "{'path': item.path, 'type': item.type}"
    expect: result.count < 2 && result.items.all(file, file.type == 'file')
    fail_action: escalate
    reason: A symbolic link in their place refers to a file that an operator must restore.
  - name: missing
    type: value
    values:
      paths: >-
        ['/etc/ssl/certs/ssl-cert-snakeoil.pem', '/etc/ssl/private/ssl-cert-snakeoil.key']
        .filter(path, !checks.remaining.items.exists(file, file.path == path))

steps:
  - name: keep_remaining_file
    type: file
    operation: move_aside
    path: ${checks.remaining.items.map(file, file.path)}
    reason: An operator may have installed a key there that cannot be generated again.
  - { name: generate, type: command, argv: [make-ssl-cert, generate-default-snakeoil] }
  - { name: start, type: service, operation: start, timeout: 3m }

verification:
  - use: service_is_healthy
    with: { hold: 3s }
    fail_action: escalate
    reason: The service has started with the new pair, and could not start again without it.

rollback:
  - name: delete_generated_file
    type: command
    argv: [rm, --force, --, "${checks.missing.paths}"]
    undoes: generate
    reason: The `file` step does not delete below /etc.
