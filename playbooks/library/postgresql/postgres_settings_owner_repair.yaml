metadata:
  name: postgres_settings_owner_repair
  version: "2.0.0"
  summary: Return unreadable configuration and TLS files to PostgreSQL's user, and start the server.
  description: >
    PostgreSQL does not start any more since it may not read its own settings below /etc/postgresql, or its TLS key or
    certificate: "Error: Invalid data directory for cluster 15 main", 'could not open file "pg_hba.conf": Permission
    denied', 'could not load private key file "server.key": Permission denied', its unit failed with result protocol.
    postgresql.conf was edited or copied by root, the key was renewed by root, or closed by chmod. Gives what it can't
    read back to the user postgres, and starts it. What they say stays.
  tags: [postgresql, permissions, ownership, configuration, tls, key, certificate, renewal, chown, chmod]
  impact: change
  idempotent: true
  services: [postgresql]
  aliases: [timescaledb, enterprisedb]
  not_when: [read-only file system, permission denied for table]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: database.up, direction: below }
      - { metric: pg_up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
    events:
      - { kind: unit_failed, result: [exit-code, protocol, start-limit-hit] }
      - { kind: database_unavailable, product: postgresql, cause: [refused, timeout] }
      - { kind: health_check_failed, cause: refused }
    logs:
      - "invalid data directory for cluster"
      - "[.]conf\\b.*permission denied"
      - "could not load (private key|(server|root) certificate) file .*permission denied"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 10m
  references:
    - https://manpages.debian.org/bookworm/postgresql-common/pg_ctlcluster.1.en.html

parameters:
  unit:
    type: text
    description: The server's unit.
    from: service.?unit.orValue('postgresql.service')
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  owner: { type: text, from: service.user, default: postgres, pattern: "[a-z_][a-z0-9_-]*", description: Its user. }
  denied_key: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  - name: file_is_unreadable
    type: inspect
    source: files
    path: /etc/postgresql/*
    depth: 3
    skip: item.type != 'directory' && !item.name.endsWith('.conf') && !incident.events.exists(e,
      e.message.contains(item.path))
    where: >-
      !item.permissions.matches((item.owner == params.owner ? '^' : item.group == params.owner ? '^...' : '^.{6}') +
      (item.type == 'directory' ? 'r.[xs]' : 'r'))
    select: item.path
    expect: result.count > 0
    timeout: 3500ms
  - { use: unit_failed_to_run, name: is_down }

pre_execution_checks:
  - use: severity_warrants_action
  - name: is_debian_cluster
    type: condition
    condition: params.unit.startsWith('postgresql')
    reason: Another unit may keep its configuration elsewhere.
  - use: unit_failed_to_run
  - use: may_restart
  - name: errors
    type: journal
    since: 15m
    pattern: (?i)invalid data directory for cluster|([.]conf|(key|certificate) file).*permission denied|denied.*[.]conf
    limit: 5
    expect: result.count > 0
    fail_action: escalate
  - { use: tree_has_no_other_owner, with: { path: /etc/postgresql, user: "${params.owner}" } }
  - name: settings
    type: inspect
    source: files
    path: /etc/postgresql/*
    depth: 3
    skip: "!(item.type == 'directory' || item.type == 'file' && item.name.endsWith('.conf'))"
    where: >-
      !item.permissions.matches((item.owner == params.owner ? '^' : item.group == params.owner ? '^...' : '^.{6}') +
      (item.type == 'directory' ? 'r.[xs]' : 'r'))
    select: item.path
  - name: keys
    type: inspect
    source: files
    path: ${checks.errors.lines.join(' ').captures('(?:key|certificate) file "(/etc/postgresql/[^"]+)"').distinct()}
    skip: item.real_path != item.path || item.path.contains('/..')
    where: item.type == 'file' && item.group in ['root', params.owner] && item.mode.matches('^0[0246][0246]0$')
    select: item.path
    expect: result.count + checks.settings.count > 0
    fail_action: escalate
    reason: A key with another group, or outside /etc/postgresql, is shared with other services.
  - name: own_keys
    type: value
    verified: The files are in /etc/postgresql, and their paths contain no link.
    values: { paths: checks.keys.items }

steps:
  - name: restore_owner
    type: file
    operation: owner
    path: ${checks.settings.items + checks.own_keys.paths}
    owner: "${params.owner}:"
  - { name: allow_reading, type: file, operation: mode, path: "${checks.settings.items}", mode: u+rX }
  - name: protect_keys
    type: file
    operation: mode
    path: ${checks.own_keys.paths}
    mode: u+r,go=
    reason: PostgreSQL refuses a key of its own that its group can read.
  - { name: start, type: service, operation: start, timeout: 5m }

verification:
  - use: service_is_healthy
