metadata:
  name: haproxy_server_moved
  version: "2.0.0"
  summary: Give HAProxy the new addresses of servers whose names resolve differently now.
  description: >
    HAProxy answers with 503 Service Unavailable since the servers of a backend got another address: "Server
    app/app1 is DOWN, reason: Layer4 connection problem, Connection refused", "backend has no server available",
    although the name of the server leads to where it runs and answers now. HAProxy asks for the addresses of its
    servers only when it starts. Tells it the new address through the runtime socket, without a reload; its health
    checks decide as before whether the server is used.
  tags: [haproxy, backend, server, name, address, moved, dns, "503"]
  impact: change
  idempotent: true
  proof: proven
  services: [haproxy]
  not_when:
    - planned maintenance
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: check.state, direction: above }
      - { metric: "haproxy_*up*", direction: below }
      - { metric: haproxy_backend_active_servers, direction: below }
    events:
      - { kind: health_check_failed, status: 503 }
    logs:
      - "(backend|proxy) .*has no server available"
      - "Server \\S+ is DOWN, reason: Layer4 (connection problem|timeout)"
  max_route: execute
  scope: service
  max_duration: 2m
  references:
    - https://docs.haproxy.org/2.6/management.html#9.3
    - https://docs.haproxy.org/2.6/configuration.html#5.3

parameters:
  socket:
    type: text
    description: The runtime socket, with the level `admin`.
    from: service.haproxy_socket
    default: /run/haproxy/admin.sock
    pattern: "/[A-Za-z0-9_./@-]+"
  names: { obsolete: true }
  moves: { obsolete: true }

# The fields of `show servers state`, counted from 0: 1 backend, 3 server, 4 address, 5 state (0 is down),
# 6 administrative state (0 is ready), 10 last check (7 and 8 are connection failures), 17 host name, 19 SRV record.
diagnose:
  - name: named_server_is_unreachable
    type: command
    measures: true
    argv: [socat, -t2, "-", "UNIX-CONNECT:${params.socket}"]
    stdin: "show servers state\n"
    expect: >-
      result.stdout.captures('(?m)^(?:\\S+ ){5}0 0 (?:\\S+ ){3}[78] (?:\\S+ ){6}(\\w\\S*) [0-9]+ - ')
      .exists(name, name != 'localhost')
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: no_server_is_withdrawn
    type: command
    argv: [socat, -t2, "-", "UNIX-CONNECT:${params.socket}"]
    stdin: "show stat -1 4 -1\n"
    expect: "!result.stdout.matches('(?m)^([^,]*,){17}(MAINT|DRAIN)')"
    fail_action: escalate
    reason: An operator is working on the servers.
  - name: state
    type: command
    argv: [socat, -t2, "-", "UNIX-CONNECT:${params.socket}"]
    stdin: "show servers state\n"
    fail_action: escalate
  - name: unreachable
    type: inspect
    source: list
    items: ${checks.state.stdout.lines()}
    pattern: '^([\w.:-]+ ){5}0 0 (\S+ ){3}[78] (\S+ ){6}\w[\w.-]* [0-9]+ - '
    where: item.words()[17] != 'localhost'
    select: "{'id': item.words()[1] + '/' + item.words()[3], 'address': item.words()[4], 'host': item.words()[17]}"
    expect: result.count > 0 && result.count <= 10
    fail_action: escalate
  - name: lookup
    type: command
    argv: [getent, ahosts, "${checks.unreachable.items.map(server, server.host)}"]
    timeout: 5s
    fail_action: escalate
    reason: A name that does not resolve must be repaired first.
  - name: servers
    type: value
    values:
      old: checks.unreachable.items
      # getent prints a name only beside the first address of each host.
      new: checks.lookup.stdout.captures('(?m)^(\\S+) +STREAM +\\S')
      resolved: checks.lookup.stdout.captures('(?m)^(\\S+) +STREAM')
      indexes: "[0, 1, 2, 3, 4, 5, 6, 7, 8, 9].filter(i, i < size(result.old))"
      pairs: "result.indexes.map(i, {'id': result.old[i].id, 'old': result.old[i].address, 'new': result.new[i]})"
      moved: result.pairs.filter(server, !(server.old in result.resolved))
    expect: size(result.new) == size(result.old) && result.moved != []
    fail_action: escalate
    reason: The names still resolve to the addresses that HAProxy uses, so the servers themselves are down.

steps:
  - name: set_addresses
    type: command
    argv: [socat, -t2, "-", "UNIX-CONNECT:${params.socket}"]
    stdin: "${checks.servers.moved.map(s, 'set server ' + s.id + ' addr ' + s.new).join('; ')}\n"
    expect: result.stdout.contains('IP changed from')

verification:
  - use: haproxy_reports_up
    with: { socket: "${params.socket}", row: "${checks.servers.moved[0].id.replace('/', ',')}" }
    retries: 60
    retry_delay: 1s
    reason: HAProxy's next health checks may be some time away.
  - use: service_is_healthy

rollback:
  - name: restore_addresses
    type: command
    undoes: set_addresses
    argv: [socat, -t2, "-", "UNIX-CONNECT:${params.socket}"]
    stdin: "${checks.servers.moved.map(s, 'set server ' + s.id + ' addr ' + s.old).join('; ')}\n"
