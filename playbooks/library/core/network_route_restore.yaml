metadata:
  name: network_route_restore
  version: "2.0.0"
  summary: Add the static routes that were lost when a link went down and came up again.
  description: >
    A network link flapped: the interface went down and came up again, and its static routes did not come back. "Network
    is unreachable" or "No route to host" is told of hosts behind a gateway, although the link is up and has its
    address. Adds the routes again that the host had over this link a moment before.
  tags: [network, route, link, flap, gateway]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [the interface has no carrier]
  signature:
    series: [{ metric: check.state, direction: above }, { metric: health.up, direction: below }]
    logs:
      - "network is unreachable"
      - "(no route to host|host (is )?unreachable)"
      - "(couldn.t|could not|failed to|cannot) connect"
  max_route: execute
  scope: host
  max_duration: 3m
  references:
    - https://man7.org/linux/man-pages/man8/ip-route.8.html

diagnose:
  - name: routes_were_lost
    type: metric_check
    series: system.network_route_missed
    condition: value >= 0.0
    max_age: 10m
    expect: result.series.exists(s, s.value == 1.0)
    weight: decisive
    measures: true
  - name: no_link_is_down
    type: command
    argv: [ip, -4, -brief, address, show]
    expect: "result.stdout.matches('(?m)^[^ ]+ +DOWN ') ? false : null"
    reason: Such a link must be set up first.

pre_execution_checks:
  - name: outage_is_reported
    type: condition
    condition: >-
      incident.events.exists(e, e.source == 'health' ||
      e.message.matches('(?i)unreachable|no route|connect|timed? ?out|no answer'))
  - { name: settle, type: wait, duration: 2s, reason: The program that set the link up may still add the routes. }
  - name: lost
    type: metric_check
    series: system.network_route_missed
    condition: value >= 0.0
    max_age: 10m
    expect: result.series.exists(s, s.value == 1.0)

steps:
  - use: add_lost_routes
    with: { series: "${checks.lost.series.filter(s, s.value == 1.0).map(s, s.series)}" }

verification:
  - use: health_check_recovers
  - use: check_passes

rollback:
  - name: delete_routes
    type: command
    when: steps.?add_routes.?exit.orValue(1) == 0
    argv: [ip, -force, -batch, "-"]
    stdin: ${steps.routes.items.map(route, 'route delete ' + route)}
    undoes: add_routes
    reason: If a route was refused, another program may have added it, so all are kept.
