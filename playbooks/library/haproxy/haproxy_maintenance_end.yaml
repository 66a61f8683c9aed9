metadata:
  name: haproxy_maintenance_end
  version: "2.0.0"
  summary: Put the servers of an HAProxy backend that were left in maintenance back into rotation.
  description: >
    HAProxy answers with 503 Service Unavailable because every server of a backend is in MAINT or
    DRAIN, "Server app/app1 is going DOWN for maintenance", while the servers themselves are well:
    a deployment that broke off, or somebody, left them aside. Whoever put them aside may have had a
    reason, so a person is asked; then the configured servers are set ready through the runtime
    socket.
  tags: [haproxy, backend, server, maint, drain, ready, "503"]
  impact: change
  proof: tested
  idempotent: true
  services: [haproxy]
  not_when:
    - servers of the backend refuse connections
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
      - "Server \\S+ is (DOWN|going DOWN for maintenance|UP/READY.*drain)"
      - "Server \\S+ enters (maintenance|drain)"
  max_route: ask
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
    with: { socket: "${params.socket}", backend: "${params.backend}" }
  - name: servers_are_withdrawn
    type: command
    argv: [socat, -t2, "-", "UNIX-CONNECT:${params.socket}"]
    stdin: "show stat -1 4 -1\n"
    expect: result.stdout.matches('(?m)^' + params.backend + ',([^,]*,){16}(MAINT|DRAIN|(UP|no check)[^,]*,0,)')
    timeout: 3500ms
  - { use: upstream_url_responds, name: servers_respond }

pre_execution_checks:
  - use: severity_warrants_action
  - { use: haproxy_backend_is_down, name: stats, with: { socket: "${params.socket}", backend: "${params.backend}" } }
  - name: servers
    type: inspect
    source: list
    items: ${checks.stats.stdout.lines()}
    pattern: '^${params.backend.quoteRegex()},'
    where: item.split(',')[1] in [params.first_server, params.second_server, params.third_server, params.fourth_server]
    select: >-
      {'id': params.backend + '/' + item.split(',')[1], 'state': item.split(',')[17].lowerAscii(),
      'weight': item.split(',')[18]}
    expect: result.count > 0
    fail_action: escalate
    reason: Configure the service's `haproxy_backend` and `haproxy_servers`.
  - name: withdrawn
    type: value
    values:
      by_state: checks.servers.items.filter(s, s.state in ['maint', 'drain'])
      by_weight: checks.servers.items.filter(s, s.weight == '0')
    expect: result.by_state != [] || result.by_weight != []
    fail_action: escalate
  - use: upstream_url_responds

steps:
  - name: set_ready
    type: command
    when: checks.withdrawn.by_state != []
    reverses: a server was put into maintenance
    argv: [socat, -t2, "-", "UNIX-CONNECT:${params.socket}"]
    stdin: "${checks.withdrawn.by_state.map(s, 'set server ' + s.id + ' state ready').join('; ')}\n"
    expect: result.stdout.trim() == ''
  - name: set_configured_weight
    type: command
    when: checks.withdrawn.by_weight != []
    reverses: a server's weight was set to 0
    argv: [socat, -t2, "-", "UNIX-CONNECT:${params.socket}"]
    stdin: "${checks.withdrawn.by_weight.map(s, 'set server ' + s.id + ' weight 100%').join('; ')}\n"
    expect: result.stdout.trim() == ''

verification:
  - { use: haproxy_reports_up, with: { socket: "${params.socket}", row: "${params.backend},BACKEND" } }
  - use: service_is_healthy

rollback:
  - name: restore_weight
    type: command
    undoes: set_configured_weight
    argv: [socat, -t2, "-", "UNIX-CONNECT:${params.socket}"]
    stdin: "${checks.withdrawn.by_weight.map(s, 'set server ' + s.id + ' weight 0').join('; ')}\n"
  - name: restore_state
    type: command
    undoes: set_ready
    argv: [socat, -t2, "-", "UNIX-CONNECT:${params.socket}"]
    stdin: "${checks.withdrawn.by_state.map(s, 'set server ' + s.id + ' state ' + s.state).join('; ')}\n"
