metadata:
  name: network_dead_hop_route_delete
  version: "1.0.1"
  description: >
    A service can't reach one host or one network any more, "No route to host", "connect timed out", while others answer and the link is up:
    a route that somebody typed, or that a VPN left behind, leads there over a next hop that is gone and answers no ARP. Without that route the
    packets would take the usual way. Deletes it, if no file of the network's configuration names it.
  tags: [network, route, gateway, next hop, vpn, leftover]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the route is configured
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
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
  dead:
    type: text
    description: >-
      An awk program that reads the kernel's neighbours and routes, and prints routes whose next hop answers no ARP while a
      wider route over another way has the same hosts.
    default: >-
      function digit(s, i) { return index("0123456789ABCDEF", substr(s, i, 1)) - 1 }
      function byte(s, i) { return digit(s, i) * 16 + digit(s, i + 1) }
      function number(s) { return ((byte(s, 7) * 256 + byte(s, 5)) * 256 + byte(s, 3)) * 256 + byte(s, 1) }
      function name(s) { return byte(s, 7) "." byte(s, 5) "." byte(s, 3) "." byte(s, 1) }
      FILENAME ~ /arp$/ { if ($3 == "0x0") silent[$1 " " $6]; next }
      $1 == "Iface" || $1 == "*" { next }
      { n++; at[n] = number($2); size[n] = 4294967296 - number($8); lost[n] = $3 != "00000000" && ((name($3) " " $1) in silent); called[n] = name($2) }
      END { for (i = 1; i <= n; i++) if (lost[i] && size[i] < 4294967296) for (k = 1; k <= n; k++)
      if (!lost[k] && size[k] > size[i] && int(at[i] / size[k]) == int(at[k] / size[k])) {
      bits = 32; for (s = size[i]; s > 1; s /= 2) bits--; print called[i] "/" bits; break } }

diagnose:
  - name: a_route_leads_over_a_hop_that_is_gone
    measures: true
    type: command
    argv: [awk, "${params.dead}", /proc/net/arp, /proc/net/route]
    expect: result.stdout != ''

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
  - name: it_will_be_seen_whether_it_helped
    type: condition
    condition: has(service.health_url)
    fail_action: escalate
    reason: What goes the usual way may leave a VPN; without a check nothing tells that the route was the trouble.
  - name: the_service_still_fails
    type: command
    argv: [curl, --silent, --fail, --output, /dev/null, --max-time, "4", "${service.health_url}"]
    expect_exit: [7, 18, 22, 28, 35, 52, 55, 56]
    timeout_seconds: 6
    reason: One that answers does not need this route to go.
  - name: which_route
    type: command
    argv: [awk, "${params.dead}", /proc/net/arp, /proc/net/route]
    expect: "result.stdout.trim().matches('^[0-9.]+/[0-9]+$')"
    timeout_seconds: 5
    retries: 3
    fail_action: escalate
    reason: Of several a person says which.
  - name: route_before
    type: command
    argv: [ip, -4, route, show, exact, "${checks.which_route.stdout.trim()}"]
    expect: "result.stdout.trim().matches('^[0-9./]+ via [0-9.]+ dev [^ ]+[^\\n]*$') && !result.stdout.matches(' (proto|dead|linkdown)')"
    timeout_seconds: 5
    fail_action: escalate
    reason: What a daemon or the network's configuration has set says so; only one set by hand is deleted.
  - name: its_address
    type: command
    argv: [expr, "${checks.which_route.stdout.trim()}", ":", '\([0-9.]*\)/']
    timeout_seconds: 5
  - name: it_is_configured_nowhere
    type: command
    argv: [grep, -rlsIwF, -e, "${checks.its_address.stdout.trim()}", /etc/network, /etc/systemd/network, /run/systemd/network, /etc/netplan, /etc/NetworkManager,
      /etc/sysconfig, /etc/networkd-dispatcher, /etc/rc.local]
    expect_exit: [0, 1, 2]
    expect: result.stdout == ''
    timeout_seconds: 10
    fail_action: escalate
    reason: One that is configured is wanted, and its gateway is what has to come back.
  - name: no_script_or_unit_sets_it
    type: command
    argv: [grep, -rlsIE, -e, "(route|ip +(-4 +)?r|AllowedIPs).*[^0-9.]${checks.its_address.stdout.trim()}([^0-9.]|$)", /etc, /usr/local/bin, /usr/local/sbin, /var/spool/cron]
    expect_exit: [0, 1, 2]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: A unit, a job of cron or a VPN that adds it with `ip route` leaves no `proto` either.

steps:
  - name: delete_the_route
    type: command
    argv: [ip, -4, route, delete, "${checks.which_route.stdout.trim()}"]
    timeout_seconds: 10

verification:
  - name: another_way_leads_there
    type: command
    argv: [ip, -4, route, get, "${checks.its_address.stdout.trim()}"]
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
