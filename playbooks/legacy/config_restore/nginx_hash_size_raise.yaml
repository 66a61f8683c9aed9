metadata:
  name: nginx_hash_size_raise
  version: "2.0.0"
  ranked: false
  summary: Raise the hash bucket size that keeps nginx from starting, and start it.
  description: >
    nginx is down and does not start since a site with a long name was added: nginx.service has failed with result
    exit-code, its health check gets "connection refused", [emerg] could not build server_names_hash, you should
    increase server_names_hash_bucket_size: 64, or the same of map_hash, types_hash or variables_hash. The names are
    right; the table in which nginx keeps them has too little room for one of them. Gives it more, as nginx asks for,
    tests the configuration and starts nginx.
  tags: [nginx, server_names_hash_bucket_size, map_hash_bucket_size, hash, domain, start]
  impact: change
  idempotent: true
  services: [nginx]
  not_when:
    - address already in use
    - unknown directive
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
    events:
      - { kind: unit_failed, unit: nginx.service, result: exit-code }
      - { kind: health_check_failed, service: "*nginx*", cause: refused }
    logs:
      - "could not build (the )?[a-z_]+_hash, you should increase"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://nginx.org/en/docs/hash.html
    - https://nginx.org/en/docs/http/server_names.html#optimization

parameters:
  configuration:
    type: text
    description: The main configuration file.
    from: service.nginx_conf
    default: /etc/nginx/nginx.conf
    pattern: "/[A-Za-z0-9_./@-]+"
  bytes:
    type: integer
    description: The new bucket size. A host name has at most 253 bytes.
    default: 512
    min: 128
    max: 4096

diagnose:
  - name: bucket_is_too_small
    type: service
    operation: test_config
    # `nginx -t` resets the owner of its temporary directories, which would hide that fault.
    when: "!incident.events.exists(e, e.message.matches('(?i)permission denied'))"
    argv: [nginx, -t, -q, -c, "${params.configuration}"]
    expect: "!result.valid && result.output.matches('emerg.*you should increase [a-z_]+_hash_bucket_size')"
    timeout: 3500ms
  - { name: is_not_active, type: condition, when: has(facts.unit), condition: "!facts.unit.is_active" }

pre_execution_checks:
  - use: severity_warrants_action
  - name: is_down
    type: condition
    condition: has(facts.unit) && facts.unit.active_state in ['failed', 'inactive']
    reason: A server that still runs can wait for an operator. The service needs a `unit`.
  - use: may_restart
  - name: test
    type: service
    operation: test_config
    argv: [nginx, -t, -q, -c, "${params.configuration}"]
    expect: "!result.valid"
  - name: bucket
    type: value
    values:
      directive: checks.test.output.capture('should increase ((?:server_names|map|types|variables)_hash_bucket_size):')
      bytes: "int(checks.test.output.capture('_hash_bucket_size: ([0-9]+)'))"
    expect: result.directive != '' && result.bytes < params.bytes
    fail_action: escalate
    reason: nginx reports another error, or the bucket is already this large.
  - name: configured
    type: inspect
    source: lines
    path: ${params.configuration.dirname()}
    depth: 3
    pattern: '^\s*${checks.bucket.directive}\s'
    select: item.path
    expect: result.items.all(path, path == params.configuration)
    fail_action: escalate
    reason: Another file sets the size, and a tool may generate that file.

steps:
  - name: raise_size
    type: file
    when: checks.configured.count > 0
    operation: replace
    path: ${params.configuration}
    pattern: '^([ \t]*${checks.bucket.directive}\s+)[0-9]+;'
    replacement: '\1${params.bytes};'
    validate: [nginx, -t, -q, -c, "${params.configuration}"]
  - name: add_size
    type: file
    when: checks.configured.count == 0
    operation: replace
    path: ${params.configuration}
    pattern: '^[ \t]*http\s*\{'
    replacement: '\0\n    ${checks.bucket.directive} ${params.bytes};'
    validate: [nginx, -t, -q, -c, "${params.configuration}"]
  - { name: start, type: service, operation: start, timeout: 60s }

verification:
  - use: service_is_healthy
    fail_action: escalate
    reason: nginx may be serving by now, and could not start again with the old file.
