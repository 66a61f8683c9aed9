metadata:
  name: log_directory_create
  version: "2.0.0"
  alias_of: unit_directory_create
  replace_diagnose: true
  summary: Recreate a service's missing log directory, and start the service.
  description: >
    A service is down and does not start any more, since the directory for its log is gone: "Can't open the log file:
    No such file or directory", 'open() "/var/log/shop/error.log" failed (2: No such file or directory)', its unit
    failed with result exit-code. A clean-up deleted the whole directory instead of old files, or /var/log is new.
    Makes the directory again for the user that the service runs as, and starts it.
  tags: [logs, directory, start, missing]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [permission denied, no space left on device]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: redis.up, direction: below }
      - { metric: database.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
    events:
      - { kind: unit_failed, result: [exit-code, protocol, start-limit-hit] }
      - { kind: database_unavailable, product: redis, cause: refused }
      - { kind: health_check_failed, cause: refused }
    logs:
      - "can't open (the )?log ?file.*no such file or directory"
      - "/var/log/[^ ]*.*no such file or directory"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://refspecs.linuxfoundation.org/FHS_3.0/fhs/ch05s10.html

parameters:
  directory:
    description: The log directory, unless the service's error names another.
    from: "has(service.log_dir) ? service.log_dir : '/var/log/' + service.?software.orValue(service.name)"
    pattern: "(/var/log/[A-Za-z0-9_@-][A-Za-z0-9_.@-]*)?"
  owner: { from: service.user }

diagnose:
  - name: cannot_open_log
    type: condition
    condition: >-
      facts.cause.kind == 'missing_file' && (facts.cause.?path.orValue('').startsWith(params.directory + '/') ||
      facts.cause.evidence.matches('(?i)log ?file|[.]log\\b|standard (output|error)'))
    weight: decisive
  - name: directory_is_gone
    type: inspect
    source: files
    path: ${params.directory}
    expect: "result.count == 0 ? true : null"
    measures: true
  - { name: is_down, type: condition, condition: has(facts.unit) && (!facts.unit.is_active || facts.unit.restarts > 0) }

pre_execution_checks:
  - name: error_is_about_a_log
    type: condition
    condition: >-
      checks.directory.reported.dirname() == params.directory ||
      facts.cause.evidence.matches('(?i)log ?file|[.]log\\b|standard (output|error)')
    fail_action: escalate
  - name: is_a_log_directory
    type: condition
    condition: checks.directory.path.matches('^/var/log/[^/]+$|^/(srv|opt|data|var/(lib|opt|www)|home)/.+[/_-]logs?$')
    fail_action: escalate
  - name: owner_is_known
    type: condition
    condition: params.owner != '' || facts.unit.user != 'root' || facts.service.product == 'nginx'
    fail_action: escalate
    reason: A daemon that starts as root may log as another user. Configure the service's `user`.
