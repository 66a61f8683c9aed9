metadata:
  name: nat_flow_forget
  version: "2.0.0"
  summary: Delete the UDP flows that conntrack still translates to an address that no NAT rule names.
  description: >
    Datagrams (metrics, statsd, syslog, DNS, traps over UDP) no longer arrive since their receiver has moved and the NAT
    rule with it: nothing from this host at the collector, though the sender runs and logs no error; or a service that
    asks over UDP (DNS, RADIUS, SNMP) says "no answer from" a server's address, also after a restart. conntrack still
    translates the flow to the former address, for as long as the sender does not pause. Deletes the flows whose target
    no rule names any more, so that the next datagram follows the rules.
  tags: [network, conntrack, nat, udp, dnat]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [the receiver is down]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
      - { metric: health.up, direction: below }
    logs:
      - "\\bno (new )?(metrics?|samples|statistics|datagrams?|packets|traps|flows|logs?|syslog|data)\
        \\b.*\\b(from|at|arriv|receiv|reach)"
      - "\\b(metrics?|samples|statistics|datagrams?|packets|traps|flows|data)\
        \\b.*\\b(do(es)? not|don.?t|did(n.?t| not)|no longer|never|not) (arriv|reach|get to|received)"
      - "\\bno (answer|reply|response)\\b.*\\bfrom\\b.*[0-9]+([.][0-9]+){3}"
  max_route: execute
  scope: host
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man8/conntrack.8.html

parameters:
  complaints:
    type: text
    description: A message of the service about an address that does not respond.
    from: >-
      incident.events.filter(e, e.kind != 'health_check_failed' && e.message.matches(r'^[ -~]*\d+(\.\d+){3}[ -~]*$') &&
      e.message.matches(r'(?i)\bno (answer|reply|response)|timed? ?-?out'))[0].message
    default: ""
  former: { obsolete: true }

diagnose:
  - name: silent_address_is_translated
    type: command
    when: params.complaints != ''
    argv: [conntrack, -L, -f, ipv4, -p, udp, --dst-nat]
    expect: result.stdout.matches('dst=(' + params.complaints.captures(r'\d+(?:\.\d+){3}').join('|') + ') .* src=')
  - name: flows_are_translated
    type: command
    argv: [conntrack, -L, -f, ipv4, -p, udp, --dst-nat]
    expect: result.stdout != ''
  - { name: sender_runs, type: condition, when: has(facts.unit), condition: facts.unit.is_active, weight: weak }

pre_execution_checks:
  - use: severity_warrants_action
  - name: rules
    type: command
    argv: [nft, list, ruleset]
    expect: "!result.stdout.matches('redirect|tproxy|xt target|# Warning|dnat .*[0-9][-/][0-9]')"
    fail_action: escalate
    reason: Redirections and address ranges do not name each of their targets.
  - name: only_nftables_translates
    type: inspect
    source: lines
    path: [/proc/net/ip_tables_names, /proc/net/ip_vs]
    pattern: ^(nat|TCP|UDP|FWM)
    expect: result.count == 0
    fail_action: escalate
    reason: Legacy iptables and IPVS have rules that nft does not list.
  - { name: named, type: value, values: { addresses: "checks.rules.stdout.captures('[0-9.]{7,}').distinct()" } }
  - { name: flows, type: command, argv: [conntrack, -L, -f, ipv4, -p, udp, --dst-nat], fail_action: escalate }
  # A flow lists its original direction and then its reply, whose source is the translated address.
  - name: stale_flows
    type: inspect
    source: list
    items: ${checks.flows.stdout.lines()}
    where: "!(item.capture(r'src=.* src=(\\S+)') in checks.named.addresses)"
    select: "[item.capture(r'dst=(\\S+)'), item.capture(r'src=.* src=(\\S+)')]"
    expect: size(result.items.distinct()) == 1 && result.items[0][0] != result.items[0][1]
    fail_action: escalate
    reason: Either all flows follow the rules, or more than one receiver has moved.

steps:
  - name: delete_flows
    type: command
    argv: [conntrack, -D, -f, ipv4, -p, udp,
      --orig-dst, "${checks.stale_flows.items[0][0]}", --reply-src, "${checks.stale_flows.items[0][1]}"]

verification:
  - name: flows_stay_deleted
    type: command
    argv: [conntrack, -L, -f, ipv4, -p, udp,
      --orig-dst, "${checks.stale_flows.items[0][0]}", --reply-src, "${checks.stale_flows.items[0][1]}"]
    expect: result.stdout == ''
    retries: 3
    hold: 2s
  - use: check_passes
  - use: health_check_recovers

no_rollback_reason: The next datagram creates a new flow that follows the current rules.
