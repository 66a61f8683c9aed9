metadata:
  name: haproxy_connections_release
  version: "2.0.0"
  summary: Reload HAProxy when idle connections fill its limit, so that a new worker accepts clients.
  description: >
    HAProxy holds as many connections as maxconn allows, and others keep theirs without using them: its health check
    gets no answer within its time, new clients wait in the listen queue, though HAProxy runs and its runtime socket
    responds. Reloads HAProxy gracefully: a new worker takes the clients that wait, the old one keeps the
    connections it has until they end.
  tags: [haproxy, maxconn, connections, leak, idle]
  impact: routine
  proof: proven
  idempotent: true
  services: [haproxy]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: check.state, direction: above }
      - { metric: haproxy_process_current_connections, direction: above }
      - { metric: haproxy_frontend_current_sessions, direction: above }
    events:
      - { kind: health_check_failed, service: "*haproxy*", cause: timeout }
  scope: service
  max_duration: 2m
  references:
    - https://docs.haproxy.org/2.6/management.html#4
    - https://docs.haproxy.org/2.6/management.html#9.3

parameters:
  configuration:
    type: text
    description: The configuration file or directory.
    from: service.haproxy_conf
    default: /etc/haproxy/haproxy.cfg
    pattern: "/[A-Za-z0-9_./@-]+"
  socket:
    type: text
    description: The runtime socket, which is only read.
    from: service.haproxy_socket
    default: /run/haproxy/admin.sock
    pattern: "/[A-Za-z0-9_./@-]+"
  pid_file:
    type: text
    description: The file that HAProxy writes whenever it reads its configuration.
    from: service.pid_file
    default: /run/haproxy.pid
    pattern: "/[A-Za-z0-9_./@-]+"

target: { haproxy_conf: "${params.configuration}", haproxy_socket: "${params.socket}", pid_file: "${params.pid_file}" }

diagnose:
  - name: clients_wait
    type: condition
    measures: true
    recheck: true
    condition: has(facts.process) && facts.process.unaccepted > 0
  - { name: haproxy_responds, type: condition, condition: facts.haproxy.responds, timeout: 3s }
  - name: connections_are_not_in_use
    type: condition
    condition: "facts.?process.?returning_clients.orValue(0) >= 10 ? false : null"
    reason: Clients that use their connections would fill a new worker too; haproxy_maxconn_raise is for them.
  - name: no_check_watches_the_limit
    type: condition
    condition: >-
      incident.events.exists(e, e.fields.?output.orValue('').matches('(?i)sessions|connections|maxconn')) ? false : null

pre_execution_checks:
  - name: unit_and_socket_are_known
    type: condition
    condition: has(service.unit) && (has(service.haproxy_socket) || service.unit == 'haproxy.service')
    fail_action: escalate
    reason: Configure the service's `unit` and `haproxy_socket`.
  - { name: no_higher_limit_is_configured, type: condition, condition: "!has(service.haproxy_maxconn_raised)" }
  - name: config_is_valid
    type: service
    operation: test_config
    argv: [haproxy, -c, -q, -f, "${params.configuration}"]
    fail_action: escalate
  - name: config_is_the_one_in_use
    type: condition
    condition: "!facts.haproxy.?config_changed.orValue(true)"
    fail_action: escalate
    reason: A reload would apply an edit that nobody has loaded yet.
  - name: few_old_workers_remain
    type: condition
    condition: facts.process.count <= 10
    fail_action: escalate
    reason: Each reload leaves a worker behind until its clients leave.
  - name: connections_are_idle
    type: condition
    condition: facts.haproxy.responds && facts.haproxy.requests_per_second < 10 && facts.process.returning_clients < 10
    fail_action: wait
    max_wait: 4s
    reason: With twice the connections, real traffic would put twice the load on the backends.
  - { name: clients_still_wait, type: condition, condition: facts.process.unaccepted > 0 }

steps:
  - { name: reload, type: service, operation: reload, timeout: 60s }

verification:
  - use: service_is_healthy
  - { name: no_client_waits, type: condition, condition: facts.process.unaccepted == 0, retries: 5, hold: 2s }

no_rollback_reason: A reload closes no connection.
