metadata:
  name: network_interface_up
  version: "2.0.0"
  summary: Set a network interface up again and restore its routes.
  description: >
    A network interface was taken down: "Interface eth1 is DOWN", operstate down, `ip link` shows it without UP,
    "Network is unreachable" or "No route to host" towards everything behind it, its traffic fell to nothing, although
    the cable has a link. Sets the interface up and lets the network manager put addresses and routes back.
  tags: [network, interface, link, down]
  impact: change
  idempotent: true
  services: []
  not_when:
    - no carrier, the cable or the switch port is down
    - a default route alone is missing
  signature:
    series:
      - { metric: node_network_up, direction: below }
      - { metric: system.network_receive_bytes_per_second, direction: below }
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
    events: [{ kind: check_failed, output: "PING *" }]
    logs:
      - "(interface|link|nic|iface) .*(is )?(administratively )?down"
      - "network is (unreachable|down)"
      - "(no route to host|host (is )?unreachable)"
      - "oper(ational )?(state|status).*down"
  max_route: execute
  proof: proven
  scope: host
  max_duration: 3m
  references:
    - https://man7.org/linux/man-pages/man8/ip-link.8.html
    - https://www.freedesktop.org/software/systemd/man/latest/networkctl.html

parameters:
  interface:
    type: text
    description: The interface. If empty, the only one that is down although it is configured or has an address.
    from: "has(service.interface) ? service.interface : incident.labels.interface"
    default: ""
    pattern: "[A-Za-z0-9_.:@-]{0,15}"
  closed: { obsolete: true }

diagnose:
  # An item is the name of a configured interface, or `down:` and the name of one whose flags lack IFF_UP.
  - name: configured_link_is_down
    type: inspect
    when: params.interface == ''
    source: files
    path: [/sys/class/net/*/flags, "/{etc,run}/systemd/network/*.network"]
    where: >-
      item.type == 'file' && (item.name == 'flags' ? item.text.matches(r'[02468ace]\s*$') :
      !item.text.matches('(?m)^(ActivationPolicy=(always-down|down|manual)|Unmanaged=[yt1])'))
    select: "item.name == 'flags' ? 'down:' + item.directory.basename() : item.text.capture('(?m)^Name=(.+)')"
    expect: "result.items.exists(name, 'down:' + name in result.items) ? true : null"
    weight: decisive
    measures: true
  - name: link_is_down
    type: command
    argv: [ip, "${params.interface != '' ? ['link', 'show', 'dev', params.interface] : ['address', 'show']}"]
    expect: >-
      size(result.stdout.captures('[<,]UP[,>]')) == size(result.stdout.captures(' mtu ')) ? false :
      params.interface != '' || result.stdout.matches(r'state DOWN.*(\n .*)*\n +inet ') ? true : null
  - name: link_has_no_routes
    type: command
    when: params.interface != ''
    argv: [ip, -4, route, show, dev, "${params.interface}"]
    expect: result.stdout == ''
  - name: service_needs_link
    type: condition
    when: params.interface != ''
    condition: has(service.interface)
    reason: An interface that only a metric names may be down on purpose.
  - name: policy_allows_up
    type: command
    when: params.interface != ''
    argv: [timeout, "4", networkctl, status, --no-pager, --lines=0, "${params.interface}"]
    expect_exit: [0, 1, 127]
    expect: "result.stdout.matches('Activation Policy: *(always-down|down|manual)') ? false : null"

pre_execution_checks:
  - use: severity_warrants_action
  - { use: find_down_interface, with: { interface: "${params.interface}" } }
  - name: outage_is_reported
    type: condition
    when: "!checks.interface.is_declared"
    condition: >-
      incident.events.exists(e, e.kind == 'link_down' || e.message.matches('(?i)unreachable|no route|network is down'))
    fail_action: escalate
  - name: is_not_a_port
    type: command
    argv: [ip, -oneline, link, show, dev, "${checks.interface.name}"]
    expect: "!result.stdout.contains(' master ')"
    fail_action: escalate
    reason: A port of a bridge or bond may be down to prevent a loop, or because its guest is not running.
  - name: networkd
    type: command
    argv: [timeout, "4", networkctl, status, --no-pager, --lines=0, "${checks.interface.name}"]
    expect_exit: [0, 1, 127]
    expect: "!result.stdout.matches('Activation Policy: *(always-down|down|manual)')"
    fail_action: escalate
    reason: The configuration keeps the interface down on purpose.
  - name: lost_routes
    type: metric_check
    series: system.network_route_lost{interface="${checks.interface.name}"}
    condition: value == 1.0
    retries: 2
    fail_action: warn
    reason: The series is absent if Hale saw no route on the interface.

steps:
  - { name: set_up, type: link, interface: "${checks.interface.name}", operation: up }
  - name: reconfigure
    type: command
    when: "checks.networkd.stdout.contains('Network File: /')"
    argv: [networkctl, reconfigure, "${checks.interface.name}"]
  - use: add_lost_routes
    when: "!checks.networkd.stdout.contains('Network File: /')"
    with: { series: "${checks.?lost_routes.?series.orValue([]).map(s, s.series)}" }

verification:
  - name: has_carrier
    type: link
    interface: ${checks.interface.name}
    expect: result.up && result.carrier
    retries: 10
    hold: 2s
  - use: check_passes
  - use: health_check_recovers

no_rollback_reason: The routes need none, because they disappear when Hale sets the interface down again.
