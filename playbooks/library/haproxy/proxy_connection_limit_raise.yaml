metadata:
  name: proxy_connection_limit_raise
  version: "2.0.0"
  summary: Raise a full HAProxy frontend's maxconn to the value that the operator chose, and reload.
  description: >
    HAProxy's frontend is at its session limit: current sessions equal maxconn, new clients wait in
    the listen queue and time out although servers and host are well, "frontend limit reached" or
    sessions at 100 percent are told. Raises the frontend's maxconn in the configuration to a
    bounded number, tests it, and reloads HAProxy, which keeps the sessions it has;
    checks that new clients are served at once.
  tags: [haproxy, maxconn, sessions, limit, capacity]
  impact: change
  idempotent: true
  proof: proven
  services: [haproxy]
  not_when:
    - flood of connections from few addresses
    - too many open files
    - backend queue grows and servers are slow
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
      - { metric: haproxy_frontend_current_sessions, direction: above }
      - { metric: haproxy_process_current_connections, direction: above }
    events:
      - { kind: health_check_failed, service: "*haproxy*", cause: timeout }
    logs:
      - "(maxconn|session limit|sessions? at the limit).*(reached|full|limit|[0-9<*>]+)"
      - "frontend \\S+ .*(limit|maxconn)"
  max_route: execute
  scope: service
  max_duration: 4m
  references:
    - https://docs.haproxy.org/2.6/management.html#9.3
    - https://docs.haproxy.org/2.6/configuration.html#4.2-maxconn
    - https://github.com/haproxy/haproxy/issues/2726

parameters:
  configuration:
    type: text
    description: The file that defines the frontend.
    from: service.haproxy_conf
    default: /etc/haproxy/haproxy.cfg
    pattern: "/[A-Za-z0-9_./@-]+"
  socket:
    type: text
    description: The runtime socket, which is only read.
    from: service.haproxy_socket
    default: /run/haproxy/admin.sock
    pattern: "/[A-Za-z0-9_./@-]+"
  frontend:
    type: text
    description: The frontend.
    from: service.haproxy_frontend
    default: none
    pattern: "[A-Za-z0-9_.-]+"
  usual:
    type: integer
    description: Its configured maxconn.
    from: service.haproxy_maxconn
    default: 2000
    min: 1
    max: 1000000
  raised:
    type: integer
    description: The new maxconn. The host needs enough memory and file descriptors for it.
    from: service.haproxy_maxconn_raised
    default: 4000
    min: 1
    max: 1000000

target: { haproxy_conf: "${params.configuration}" }

diagnose:
  - use: haproxy_frontend_is_full
    name: frontend_is_full
    measures: true
    with: { socket: "${params.socket}", frontend: "${params.frontend}", limit: "${params.usual}" }
  - { use: upstream_url_responds, name: servers_respond }

pre_execution_checks:
  - use: severity_warrants_action
  - name: limits_are_configured
    type: condition
    condition: params.frontend != 'none' && params.raised > params.usual
    fail_action: escalate
    reason: Configure the service's `haproxy_frontend`, `haproxy_maxconn` and `haproxy_maxconn_raised`.
  - use: can_reload_config
  - use: haproxy_frontend_is_full
    with: { socket: "${params.socket}", frontend: "${params.frontend}", limit: "${params.usual}" }
  - use: upstream_url_responds

steps:
  - name: raise_limit
    type: file
    operation: replace
    path: ${params.configuration}
    # The section's heading, its indented or empty lines, and its `maxconn`.
    pattern: '^(frontend\s+${params.frontend.quoteRegex()}( .*)?\n(([ \t#].*)?\n)*?[ \t]+maxconn\s+)${params.usual}\b'
    replacement: '\1${params.raised}'
    reason: Before HAProxy 3.1, raising the limit through the runtime socket can block a thread permanently.
  - use: test_and_reload

verification:
  - name: frontend_has_free_sessions
    type: command
    argv: [socat, -t2, "-", "UNIX-CONNECT:${params.socket}"]
    stdin: "show stat -1 1 -1\n"
    # The columns are the current sessions, their peak and their limit.
    expect: >-
      int(result.stdout.capture('(?m)^' + params.frontend.quoteRegex() + ',FRONTEND,,,([0-9]+),[0-9]*,' +
      string(params.raised) + ',')) < params.raised
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - use: service_is_healthy
  - use: check_passes

rollback:
  - { name: reload_old_config, type: service, operation: reload, timeout: 60s }
