metadata:
  name: network_dead_hop_route_delete
  version: "2.0.0"
  summary: Delete a manual route whose gateway is gone, if a wider route covers its destination.
  description: >
    A service can't reach one host or one network any more, "No route to host", "connect timed out", while others answer
    and the link is up: a route that somebody typed, or that a VPN left behind, leads there over a next hop that is gone
    and answers no ARP. Without that route the packets would take the usual way. Deletes it, if no file of the network's
    configuration names it.
  tags: [network, route, gateway, next hop, vpn, leftover]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [the route is configured]
  signature:
    series: [{ metric: health.up, direction: below }, { metric: check.state, direction: above }]
    logs:
      - "no route to host|EHOSTUNREACH|host (is )?unreachable"
      - "timed? ?out|ETIMEDOUT"
  max_route: execute
  scope: host
  max_duration: 3m
  references:
    - https://man7.org/linux/man-pages/man8/ip-route.8.html
    - https://man7.org/linux/man-pages/man8/ip-neighbour.8.html

parameters:
  dead: { obsolete: true }

diagnose:
  - name: route_has_dead_gateway
    type: command
    argv: [ip, -4, -batch, "-"]
    stdin: "neighbour show nud failed nud incomplete\nroute show\n"
    expect: >-
      result.stdout.matches('(?m)^[0-9./]+ via (' +
      result.stdout.captures('(?m)^([0-9.]+) dev .*(?:FAILED|INCOMPLETE)').join('|') + ') ')
    measures: true

pre_execution_checks:
  - use: severity_warrants_action
  - name: has_health_check
    type: condition
    condition: has(facts.health)
    fail_action: escalate
    reason: The traffic may leave a VPN, and only a health check can show that the route was the fault.
  - { name: still_failing, type: condition, condition: "!facts.health.is_up" }
  - name: dead_neighbors
    type: command
    argv: [ip, -4, neighbour, show, nud, failed, nud, incomplete]
    expect: result.stdout != ''
    retries: 3
    fail_action: escalate
  - { name: routes, type: command, argv: [ip, -4, route, show], expect: size(result.stdout) < 65000 }
  - name: route
    type: value
    values:
      dead: checks.dead_neighbors.stdout.captures('(?m)^[0-9.]+').join('|')
      found: checks.routes.stdout.captures('(?m)^[0-9./]+ via (?:' + result.dead + ') .*')
      text: result.found.join(' ').trim()
      prefix: result.text.capture('^[0-9./]+')
      address: result.text.capture('^[0-9.]+')
    expect: size(result.found) == 1 && !result.text.matches(' (proto|dead|linkdown)')
    fail_action: escalate
    reason: Hale deletes only a single route that was added by hand. Those of daemons have a `proto`.
  - name: wider_route_exists
    type: command
    argv: [ip, -4, route, show, match, "${checks.route.prefix}", type, unicast]
    expect: size(result.stdout.lines()) > size(result.stdout.captures(' via (?:' + checks.route.dead + ') '))
    fail_action: escalate
  - name: route_is_not_configured
    type: command
    argv: [grep, -rlsIwF, -e, "${checks.route.address}", /etc/network, /etc/systemd/network, /run/systemd/network,
      /etc/netplan, /etc/NetworkManager, /etc/sysconfig, /etc/networkd-dispatcher, /etc/rc.local]
    expect_exit: [0, 1, 2]
    expect: result.stdout == ''
    fail_action: escalate
    reason: A configured route is wanted, so its gateway must be repaired.
  - name: no_script_adds_it
    type: command
    argv: [grep, -rlsIE, -e, "(route|ip +(-4 +)?r|AllowedIPs).*[^0-9.]${checks.route.address}([^0-9.]|$)",
      /etc, /usr/local/bin, /usr/local/sbin, /var/spool/cron]
    expect_exit: [0, 1, 2]
    expect: result.stdout == ''
    fail_action: escalate
    reason: A route from a unit, a cron job or a VPN has no `proto` either.

steps:
  - { name: delete_route, type: command, argv: [ip, -4, route, delete, "${checks.route.text.words()}"] }

verification:
  - { name: destination_has_a_route, type: command, argv: [ip, -4, route, get, "${checks.route.address}"] }
  - use: health_check_recovers

rollback:
  - name: restore_route
    type: command
    argv: [ip, -4, route, add, "${checks.route.text.words()}"]
    undoes: delete_route
