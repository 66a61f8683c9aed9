metadata:
  name: network_reject_route_delete
  version: "1.0.0"
  description: >
    A service can't reach a host of its own network, "No route to host", "Network is unreachable" or "Invalid
    argument" at each connect, although the link is up, has its address and other hosts there answer: a route of
    type unreachable, blackhole or prohibit throws away what goes to that one address. A blocklist, fail2ban or
    somebody's hand left it. Asks whether that host is blocked on purpose, and deletes the route.
  tags: [network, route, unreachable, blackhole, blocklist]
  impact: change
  idempotent: true
  proof: linted
  services: []
  not_when:
    - the link is down or has lost its address
    - the other host is down
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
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
  thrown_away:
    type: text
    description: An awk program that reads the kernel's routes and prints single addresses of attached networks to which nothing is sent.
    default: >-
      function digit(s, i) { return index("0123456789ABCDEF", substr(s, i, 1)) - 1 }
      function byte(s, i) { return digit(s, i) * 16 + digit(s, i + 1) }
      function number(s) { return ((byte(s, 7) * 256 + byte(s, 5)) * 256 + byte(s, 3)) * 256 + byte(s, 1) }
      NR == 1 { next }
      $1 == "*" && $8 == "FFFFFFFF" { n++; at[n] = number($2); name[n] = byte($2, 7) "." byte($2, 5) "." byte($2, 3) "." byte($2, 1) }
      $1 != "*" && $3 == "00000000" && number($8) > 0 { m++; net[m] = number($2); size[m] = 4294967296 - number($8) }
      END { for (i = 1; i <= n; i++) for (k = 1; k <= m; k++) if (int(at[i] / size[k]) == int(net[k] / size[k])) { print name[i]; break } }

diagnose:
  - name: what_it_asks_is_thrown_away_here
    type: command
    argv: [awk, "${params.thrown_away}", /proc/net/route]
    expect: >-
      result.stdout.trim().matches('^[0-9.]+$') &&
      incident.events.exists(e, e.message.matches('(^|[^0-9.])' + result.stdout.trim() + '([^0-9.]|[.]?$)'))
    reason: It complains of the very address that this host sends nothing to.

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: whom
    type: command
    argv: [awk, "${params.thrown_away}", /proc/net/route]
    expect: >-
      result.stdout.trim().matches('^[0-9.]+$') &&
      incident.events.exists(e, e.message.matches('(^|[^0-9.])' + result.stdout.trim() + '([^0-9.]|[.]?$)'))
    timeout_seconds: 5
    fail_action: escalate
    reason: Only a route that the service complains of is its trouble; of several a person says which.
  - name: no_list_names_it
    type: command
    argv: [grep, --recursive, --files-with-matches, --no-messages, --fixed-strings, --word-regexp, -e, "${checks.whom.stdout.trim()}",
      --include=*block*, --include=*deny*, --include=*ban*, --include=*drop*, --include=*.network, --include=interfaces, --include=*.yaml, /etc]
    expect_exit: [0, 1, 2]
    expect: result.stdout == ''
    timeout_seconds: 10
    fail_action: escalate
    reason: A list that still names it would bring the route back.
  - name: route_before
    type: command
    argv: [ip, -4, route, show, exact, "${checks.whom.stdout.trim()}/32"]
    expect: result.stdout.trim().matches('^(unreachable|blackhole|prohibit) [^\n]+$')
    timeout_seconds: 5
    fail_action: escalate

steps:
  - name: delete_the_route
    reverses: a route rejects the traffic
    type: command
    argv: [ip, -4, route, delete, "${checks.whom.stdout.trim()}/32"]
    timeout_seconds: 10

verification:
  - name: the_address_has_a_way_again
    type: command
    argv: [ip, -4, route, get, "${checks.whom.stdout.trim()}"]
    timeout_seconds: 5
  - name: the_service_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 2s

rollback:
  - name: the_route_as_it_was
    type: command
    argv: [ip, -batch, "-"]
    stdin: "route add ${checks.route_before.stdout.trim()}\n"
    undoes: delete_the_route
    timeout_seconds: 10
