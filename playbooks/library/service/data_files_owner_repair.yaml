metadata:
  name: data_files_owner_repair
  version: "2.0.0"
  summary: Return a service's data directory to its user, and start the service.
  description: >
    A database or another data service is down and does not start any more, since it may not open its own files: its
    systemd unit failed with result exit-code, its health check gets connection refused, and its log says "permission
    denied", "data directory has invalid permissions", "errno 13" or "cookie file must be accessible by owner only".
    Somebody ran it or restored a backup as root, or used chown -R or chmod -R. Gives files of root back to the user
    that the unit runs as, closes what must be closed to others, and starts it. Contents are not touched.
  tags: [permissions, ownership, data-directory, chown, chmod]
  impact: change
  idempotent: true
  services: []
  not_when: [read-only file system, permission denied for table]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: database.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
    events:
      - { kind: unit_failed, result: [exit-code, protocol, start-limit-hit] }
      - { kind: [health_check_failed, check_failed], cause: refused }
      - { kind: check_failed, output: ["*connection refused*", "*can't connect*"] }
    logs:
      - "permission denied([^ ]| [^f]|$)"
      - "has invalid permissions"
      - "(errno|errcode|error number):? 13\\b"
      - "accessible by owner only"
      - "storage directory is not a directory"
      - "could not open mysql\\.plugin table"
      - "(must be writable|failed to initialize plugins)"
      - "(must not be owned by root|wrong ownership|data owner .* do not match)"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 15m
  references:
    - https://www.postgresql.org/docs/current/creating-cluster.html
    - https://www.rabbitmq.com/docs/clustering#erlang-cookie

parameters:
  unit:
    type: text
    description: The service's unit.
    from: "service.?unit.orValue(service.name.contains('.') ? service.name : service.name + '.service')"
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  directory:
    type: text
    description: The data directory, which no other service uses.
    from: service.?data_dir.orValue('/var/lib/' + service.?software.orValue(service.name))
    pattern: "/[A-Za-z0-9_.@-]+(/[A-Za-z0-9_.@-]+)+"
  owner:
    type: text
    description: The user that the service runs as. By default, that of its unit.
    from: "service.?user.orValue((service.?software.orValue('') + service.?unit.orValue('') + service.name)
      .contains('postgres') ? 'postgres' : '')"
    default: ""
    pattern: "([a-z_][a-z0-9_-]*)?"
  log: { type: text, from: service.log_path, default: "", description: "Its log, if that is not in the usual place." }
  while_running: { type: boolean, default: false, description: Whether to repair a running service instead. }

target: { unit: "${params.unit}", log_path: "${params.log != '' ? params.log : null}" }

diagnose:
  - { use: unit_failed_to_run, name: is_down, when: "!params.while_running" }
  - name: owner_or_mode_is_wrong
    type: inspect
    measures: true
    source: files
    path: ${params.directory}
    follow: true
    depth: 24
    skip: item.name.matches('^lost.found$|[.]flag$|_upgrade_info$') || !(item.type in ['file', 'directory'])
    where: >-
      item.owner in ['root', string(item.uid)] || !item.permissions.matches(item.type == 'file' ? '^r' : '^rwx') ||
      item.name == '.erlang.cookie' && !item.mode.endsWith('00')
    first: 1
    expect: >-
      result.count > 0 ? params.owner != '' || facts.unit.user != 'root' : params.owner == 'postgres' ? null : false
    timeout: 3500ms
  - use: data_access_is_denied
    name: data_store_logs_denial
    when: facts.service.is_backend
    with: { directory: "${params.directory}" }
    weight: decisive
  - use: data_access_is_denied
    name: application_logs_denial
    when: "!facts.service.is_backend"
    with: { directory: "${params.directory}" }

pre_execution_checks:
  - use: severity_warrants_action
  - { use: unit_failed_to_run, when: "!params.while_running" }
  - { use: may_restart, when: "!params.while_running" }
  - { use: data_access_is_denied, with: { directory: "${params.directory}" } }
  - { use: service_account, with: { user: "${params.owner != '' ? params.owner : facts.unit.user}" } }
  - { use: data_directory_is_exclusive, with: { path: "${params.directory}" } }
  - { use: tree_has_no_other_owner, with: { path: "${checks.data.items[0]}", user: "${checks.account.user}" } }
  - name: exposed
    type: inspect
    source: files
    path: ${checks.data.items}
    depth: 3
    where: >-
      item.type == 'file' && item.name in ['.erlang.cookie', 'server.key'] && !item.mode.endsWith('00') ||
      item.type == 'directory' && !item.mode.matches('[0145]0$') && 'PG_VERSION' in item.entries
    select: item.path
    reason: RabbitMQ and PostgreSQL refuse to start if other users have access to these.

steps:
  - name: restore_owner
    type: file
    operation: owner
    path: ${params.directory}
    owner: ${checks.account.user}
    recursive: true
    limit: 100000
    timeout: 4m
  - name: restore_owner_access
    type: file
    operation: mode
    path: ${params.directory}
    mode: u+rwX
    recursive: true
    limit: 100000
    timeout: 4m
  - { name: close_to_others, type: file, operation: mode, path: "${checks.exposed.items}", mode: go= }
  - name: recovers_without_restart
    type: http_check
    when: params.while_running && has(target.health_url)
    url: ${target.health_url}
    timeout: 5s
    fail_action: warn
  # From here on a failure escalates: a rollback would take the files from a server that may be writing them.
  - name: restart
    type: service
    operation: restart
    when: "!(steps.?recovers_without_restart.?status.orValue(0) in [200, 204])"
    timeout: 5m
    fail_action: escalate

verification:
  - { use: service_is_healthy, fail_action: escalate, retries: 60, retry_delay: 1s }
