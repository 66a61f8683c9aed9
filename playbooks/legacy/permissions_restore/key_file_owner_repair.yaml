metadata:
  name: key_file_owner_repair
  version: "2.0.0"
  ranked: false
  summary: Let a service open its own key, configuration or log file again, and start it.
  description: >
    A service does not start any more since it may not read its TLS key, certificate or configuration file, or not write
    its log file: "open /srv/bus/tls/bus.key: permission denied", "PermissionError: Errno 13", its systemd unit failed
    with result exit-code and its health check gets connection refused. The file was renewed, copied or edited by root
    and belongs to root since. Gives that one file to the user that the unit runs as, or lets its group read it, and
    starts the service. Its contents stay.
  tags: [permissions, ownership, tls, key, certificate, configuration, renewal]
  impact: change
  idempotent: true
  services: []
  not_when: [read-only file system, permission denied for table]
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
      - "[.](key|pem|crt|cer|cert|conf|cfg|ya?ml|toml|ini|json|env)\\b.*permission denied"
      - "permission denied.*[.](key|pem|crt|cer|cert|conf|cfg|ya?ml|toml|ini|json|env)\\b"
      - "/var/log/[^ /]+[.]log\\b.*permission denied"
      - "permission denied.*/var/log/[^ /]+[.]log\\b"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.exec.html

parameters:
  unit:
    type: text
    description: The service's unit.
    from: "service.?unit.orValue(service.name.contains('.') ? service.name : service.name + '.service')"
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  place:
    type: text
    description: The directory in which to look for the key if the error names no file.
    from: "service.name.matches('^[A-Za-z0-9_-]+$') ? '/etc/' + service.name : '/nonexistent'"
    default: /nonexistent
    pattern: "/[A-Za-z0-9_-]+(/[A-Za-z0-9_-]+)?"
  files_named: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  - name: file_is_denied
    type: journal
    since: 15m
    pattern: (?i)permission denied|load_cert_chain
    limit: 5
    expect: >-
      result.lines.join(' ').matches('(?i)permission denied') && result.lines.exists(line,
      line.matches('[.](key|pem|crt|cert?|conf|cfg|ya?ml|toml|ini|json|env)\\b|/var/log/[\\w@-]+[.]log|load_cert'))
    timeout: 3500ms
  - { use: unit_failed_to_run, name: is_down }
  - { name: not_run_by_root, type: condition, condition: facts.unit.user != 'root' }

pre_execution_checks:
  - use: severity_warrants_action
  - use: unit_failed_to_run
  - use: may_restart
  - { use: service_account, with: { user: "${facts.unit.user}" } }
  - use: unit_command_line
  - use: denied_path
  - name: failed_to_load_key
    type: journal
    when: checks.denied.path == ''
    since: 15m
    pattern: load_cert_chain|use_privatekey|use_certificate
    expect: result.count > 0
    fail_action: escalate
    reason: Python does not name the key that it cannot open.
  - name: file
    type: inspect
    source: files
    path: "${[checks.denied.path != '' ? checks.denied.path : params.place]}"
    depth: 3
    pattern: '[.](key|pem|crt|cert?|conf|cfg|ya?ml|toml|ini|json|env)$|^/var/log/[\w@-]+[.]log$'
    skip: >-
      item.path.matches('^/(home|run|tmp|var/tmp)/') || (item.type == 'directory' ? checks.denied.path != '' :
      item.permissions.contains('x') || item.depth > 0 && !item.name.matches('[.](key|pem)$'))
    where: >-
      item.owner in ['root', checks.account.user] && item.group in ['root', 'adm', checks.account.group] &&
      (item.directory == '/var/log' || item.mode.matches(item.uid == 0 ? '0$' : '^0[02]'))
    expect: result.count == 1
    fail_action: escalate
    reason: A file with another owner or group was closed to the service on purpose.
  - { name: parent, type: inspect, source: files, path: "${[checks.file.items[0].directory]}" }
  - name: access
    type: value
    verified: The file is the account's, is in its directory, is its log or is on the unit's command line.
    values:
      file: checks.file.items[0]
      is_log: result.file.directory == '/var/log'
      is_own_log: >-
        result.is_log && result.file.name.capture('^[^._]+') in [checks.account.user, service.name]
      is_in_own_directory: >-
        checks.parent.items[0].owner == checks.account.user && checks.parent.items[0].mode.matches('[0145]$')
      as_owner: result.is_own_log || result.is_in_own_directory || result.file.uid != 0
      is_argument: result.file.path in checks.command.paths && !result.file.name.matches('[.](key|pem|crt|cert?|log)$')
    expect: result.as_owner || result.is_argument && !checks.account.group_is_shared && result.file.group != 'adm'
    fail_action: escalate
    reason: Nothing else shows that a file of root is meant for the service. Its access may have been revoked.
  - use: only_root_controls_path
    when: "!checks.access.as_owner"
    with: { path: "${checks.access.file.path}" }
  - use: user_access
    with:
      user: ${checks.account.user}
      path: ${checks.access.file.path}
      test: "${checks.access.is_log ? '-w' : '-r'}"
      allowed: false

steps:
  - name: set_owner_or_group
    type: file
    operation: owner
    path: ${checks.access.file.path}
    owner: "${checks.access.as_owner ? checks.account.user : ':' + checks.account.group}"
  - name: allow_access
    type: file
    operation: mode
    path: ${checks.access.file.path}
    mode: "${checks.access.is_log ? 'u+rw' : checks.access.as_owner ? 'u+r' : 'g+r'}"
  - { name: start, type: service, operation: start, timeout: 90s }

verification:
  - use: service_is_healthy
