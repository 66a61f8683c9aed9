metadata:
  name: haproxy_backend_recover
  version: "2.0.0"
  summary: Mark the recovered servers of an HAProxy backend as healthy.
  description: >
    HAProxy answers with 503 Service Unavailable because a backend has no server left, "backend has
    no server available!", although its servers are well again when they are asked directly:
    HAProxy still counts them as DOWN, since its next health checks are far off or it was told so.
    Sets the configured servers to healthy through the runtime socket; health checks go on and take
    out again whoever does not answer.
  tags: [haproxy, backend, server, down, health check, "503"]
  impact: change
  idempotent: true
  proof: proven
  services: [haproxy]
  not_when:
    - planned maintenance
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: "haproxy_backend_*up*", direction: below }
      - { metric: haproxy_server_up, direction: below }
      - { metric: haproxy_backend_active_servers, direction: below }
    events:
      - { kind: health_check_failed, status: 503 }
    logs:
      - "(backend|proxy) .*has no server available"
      - "Server \\S+ is DOWN"
  max_route: execute
  scope: service
  max_duration: 2m
  references:
    - https://docs.haproxy.org/2.6/management.html#9.3

parameters:
  socket:
    type: text
    description: The runtime socket, with the level `admin`.
    from: service.haproxy_socket
    default: /run/haproxy/admin.sock
    pattern: "/[A-Za-z0-9_./@-]+"
  backend:
    type: text
    description: The backend that has no server left.
    from: service.haproxy_backend
    default: none
    pattern: "[A-Za-z0-9_.-]+"
  first_server:
    type: text
    description: The first server to put back into rotation.
    from: service.haproxy_servers[0]
    default: none
    pattern: "[A-Za-z0-9_.-]+"
  second_server:
    type: text
    description: The second server to put back into rotation.
    from: service.haproxy_servers[1]
    default: none
    pattern: "[A-Za-z0-9_.-]+"
  third_server:
    type: text
    description: The third server to put back into rotation.
    from: service.haproxy_servers[2]
    default: none
    pattern: "[A-Za-z0-9_.-]+"
  fourth_server:
    type: text
    description: The fourth server to put back into rotation.
    from: service.haproxy_servers[3]
    default: none
    pattern: "[A-Za-z0-9_.-]+"

diagnose:
  - use: haproxy_backend_is_down
    name: backend_is_down
    measures: true
    with: { socket: "${params.socket}", backend: "${params.backend}" }
  - name: no_server_is_withdrawn
    type: command
    argv: [socat, -t2, "-", "UNIX-CONNECT:${params.socket}"]
    stdin: "show stat -1 4 -1\n"
    expect: "!result.stdout.matches('(?m)^' + params.backend + ',([^,]*,){16}(MAINT|DRAIN|(UP|no check)[^,]*,0,)')"
    timeout: 3500ms
  - { use: upstream_url_responds, name: servers_respond }
  - name: servers_can_be_tested
    type: condition
    when: "!has(service.upstream_url) && incident.events.exists(e, e.message.matches('(?i)connection refused'))"
    condition: has(service.upstream_url)
    reason: The log shows why the servers were taken out, and only `upstream_url` can show that they are back.

pre_execution_checks:
  - use: severity_warrants_action
  - name: servers
    type: value
    values:
      names: "[params.first_server, params.second_server, params.third_server, params.fourth_server]"
      ids: result.names.filter(name, name != 'none').map(name, params.backend + '/' + name)
    expect: params.backend != 'none' && result.ids != []
    fail_action: escalate
    reason: Configure the service's `haproxy_backend` and `haproxy_servers`.
  - { use: haproxy_backend_is_down, name: stats, with: { socket: "${params.socket}", backend: "${params.backend}" } }
  - name: still_no_server_is_withdrawn
    type: condition
    condition: >-
      checks.stats.dropped_bytes == 0 &&
      !checks.stats.stdout.matches('(?m)^' + params.backend + ',([^,]*,){16}(MAINT|DRAIN|(UP|no check)[^,]*,0,)')
    fail_action: escalate
    reason: An operator put a server into maintenance, drained it or set its weight to 0.
  - use: upstream_url_responds

steps:
  - name: mark_healthy
    type: command
    argv: [socat, -t2, "-", "UNIX-CONNECT:${params.socket}"]
    stdin: "${checks.servers.ids.map(id, 'set server ' + id + ' health up').join('; ')}\n"
    expect: result.stdout.trim() == ''

verification:
  - { use: haproxy_reports_up, with: { socket: "${params.socket}", row: "${params.backend},BACKEND" } }
  - use: service_is_healthy

no_rollback_reason: HAProxy's own health checks continue, and mark a server as down again if it fails them.
