metadata:
  name: network_reject_route_delete
  version: "2.0.0"
  summary: Delete a blackhole, prohibit or unreachable route to a host that the service needs.
  description: >
    A service can't reach a host of its own network, "No route to host", "Network is unreachable" or "Invalid argument"
    at each connect, although the link is up, has its address and other hosts there answer: a route of type unreachable,
    blackhole or prohibit throws away what goes to that one address. A blocklist, fail2ban or somebody's hand left it.
    Asks whether that host is blocked on purpose, and deletes the route.
  tags: [network, route, unreachable, blackhole, blocklist]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [the link is down or has lost its address, the other host is down]
  signature:
    series: [{ metric: health.up, direction: below }, { metric: check.state, direction: above }]
    logs:
      - "no route to host|EHOSTUNREACH"
      - "network is unreachable|ENETUNREACH"
      - "connect.*(invalid argument|EINVAL|permission denied)"
  max_route: ask
  scope: host
  max_duration: 3m
  references:
    - https://man7.org/linux/man-pages/man8/ip-route.8.html

parameters:
  addresses:
    type: text_list
    description: The addresses that the service cannot reach. By default, those in the incident's messages.
    from: incident.events.map(e, e.message).join(' ').captures(r'\d+(?:\.\d+){3}').distinct()
    default: []
    pattern: "[0-9.]+"
  thrown_away: { obsolete: true }

diagnose:
  - name: address_is_rejected
    type: command
    argv: [ip, -4, route, show]
    expect: result.stdout.matches('(?m)^(unreachable|blackhole|prohibit) (' + params.addresses.join('|') + ')( |$)')

pre_execution_checks:
  - use: severity_warrants_action
  - { name: routes, type: command, argv: [ip, -4, route, show], expect: size(result.stdout) < 65000 }
  - name: rejected
    type: value
    values:
      found: checks.routes.stdout.captures('(?m)^(?:unreachable|blackhole|prohibit) ([0-9.]+)(?:$| )')
      address: result.found.filter(address, address in params.addresses).join(' ')
    expect: result.address.matches('^[0-9.]+$')
    fail_action: escalate
    reason: The incident must name exactly one rejected address.
  - name: is_on_attached_network
    type: command
    argv: [ip, -4, route, show, match, "${checks.rejected.address}", scope, link]
    expect: result.stdout.matches('(?m)^[0-9.]+/')
    fail_action: escalate
  - name: no_blocklist_names_it
    type: command
    argv: [grep, --recursive, --files-with-matches, --no-messages, --fixed-strings, --word-regexp,
      -e, "${checks.rejected.address}", --include=*block*, --include=*deny*, --include=*ban*, --include=*drop*,
      --include=*.network, --include=interfaces, --include=*.yaml, /etc]
    expect_exit: [0, 1, 2]
    expect: result.stdout == ''
    fail_action: escalate
    reason: A list that names the address would bring the route back.
  - name: route
    type: command
    argv: [ip, -4, route, show, exact, "${checks.rejected.address}/32"]
    expect: result.stdout.trim().matches('^(unreachable|blackhole|prohibit) [^\n]+$')
    fail_action: escalate

steps:
  - name: delete_route
    type: command
    argv: [ip, -4, route, delete, "${checks.rejected.address}/32"]
    reverses: a route rejects the traffic

verification:
  - { name: address_has_a_route, type: command, argv: [ip, -4, route, get, "${checks.rejected.address}"] }
  - use: health_check_recovers

rollback:
  - name: restore_route
    type: command
    argv: [ip, -batch, "-"]
    stdin: "route add ${checks.route.stdout.trim()}\n"
    undoes: delete_route
