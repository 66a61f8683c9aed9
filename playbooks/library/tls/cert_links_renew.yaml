metadata:
  name: cert_links_renew
  version: "2.0.0"
  summary: Point certbot's dangling links at the newest certificate in its archive, and start the server.
  description: >
    A server can't start since its TLS certificate is gone: "cannot load certificate
    /etc/letsencrypt/live/shop/fullchain.pem: No such file or directory", "FileNotFoundError" as it loads its
    certificate chain, "systemd unit failed: result exit-code". The links below /etc/letsencrypt/live lead to old files
    that somebody cleaned up, while the renewed certificate and its key lie in the archive. Lets the links lead to the
    newest complete pair, as certbot does after a renewal, and starts the server.
  tags: [tls, ssl, certificate, letsencrypt, certbot, symlink, dangling]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [certificate is revoked]
  signature:
    series:
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
    events: [{ kind: unit_failed, result: [exit-code, start-limit-hit, protocol] }]
    logs:
      - "(cannot|can't|could not|unable to|failed to) (load|open|read) .*(certificate|key|[.]pem).*no such file"
      - "/live/.*no such file or directory"
      - "no such file or directory"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://eff-certbot.readthedocs.io/en/stable/using.html#where-are-my-certificates

parameters:
  unit:
    type: text
    description: The unit that failed.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  newest: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  - name: links_are_dangling
    type: inspect
    source: files
    path: /etc/letsencrypt/live/*/*.pem
    where: item.type == 'link' && item.real_path == ''
    expect: result.count > 0
    measures: true
  - name: server_is_down
    type: condition
    when: has(facts.unit) && (facts.unit.main_pid == 0 || facts.unit.restarts == 0)
    condition: "!facts.unit.is_active && facts.unit.main_pid == 0"
  - name: log_reports_missing_certificate
    type: journal
    since: 15m
    pattern: (?i)no such file|load_cert|load [a-z ]*certificate|/live/\S*[.]pem
    expect: result.lines.exists(l, l.matches('(?i)no such file')) && result.lines.exists(l, l.matches('(?i)cert|pem'))

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_start_after_repair
  - name: failed_to_load_certificate
    type: journal
    since: 15m
    pattern: (?i)load_cert|load [a-z ]*certificate|/live/\S*[.]pem
    expect: result.count > 0
    fail_action: escalate
  - name: no_renewal_is_running
    type: process
    match: { cmdline: "(certbot|letsencrypt|dehydrated|acme)" }
    expect: result.count == 0
    fail_action: wait
    max_wait: 60s
  - name: dangling
    type: inspect
    source: files
    path: /etc/letsencrypt/live/*/*.pem
    where: item.type == 'link' && item.real_path == ''
    select: item.directory.basename()
    expect: size(result.items.distinct()) == 1 && result.items[0].matches(r'^\w[\w.-]*$')
    fail_action: escalate
    reason: If several certificates are gone, an operator must find out what removed them.
  - name: linked_versions
    type: inspect
    source: files
    path: /etc/letsencrypt/live/${checks.dangling.items[0]}/{fullchain,privkey}.pem
    where: item.type == 'link' && item.target.contains('/archive/' + checks.dangling.items[0] + '/')
    select: int(item.target.capture(r'(\d+)[.]pem$'))
    expect: result.count == 2
    fail_action: escalate
    reason: certbot did not create these links.
  - name: archived
    type: inspect
    source: files
    path: /etc/letsencrypt/archive/${checks.dangling.items[0]}/{cert,chain,fullchain,privkey}[0-9]*.pem
    where: item.type == 'file' && item.uid == 0 && item.size_bytes > 0 && item.permissions.matches('^....-..-.$')
    select: int(item.name.capture(r'\d+'))
    fail_action: escalate
  - name: newest
    type: value
    values:
      number: max(checks.archived.items + [0])
      archive: "'/etc/letsencrypt/archive/' + checks.dangling.items[0]"
      suffix: string(result.number) + '.pem'
      is_complete: size(checks.archived.items.filter(n, n == result.number)) == 4
    expect: result.is_complete && result.number > max(checks.linked_versions.items)
    fail_action: escalate
    reason: An older certificate may have been replaced for a reason. Renew it, or restore it from a backup.
  - name: newest_has_not_expired
    type: command
    argv: [openssl, x509, -noout, -checkend, "3600", -in, "${checks.newest.archive}/fullchain${checks.newest.suffix}"]
    fail_action: escalate
  - use: key_matches_certificate
    with:
      certificate: ${checks.newest.archive}/fullchain${checks.newest.suffix}
      key: ${checks.newest.archive}/privkey${checks.newest.suffix}

steps:
  - use: certbot_link_version
    with: { name: "${checks.dangling.items[0]}", version: "${checks.newest.number}" }
  - { name: start, type: service, operation: start, timeout: 90s }

verification:
  - use: service_is_healthy
