metadata:
  name: network_configuration_reapply
  version: "2.0.0"
  summary: Have the network manager restore the addresses and routes of an interface.
  description: >
    An interface lost what was configured on it: the default route is missing, "Network is unreachable", "connect:
    Network is unreachable", an address was removed, `ip route` shows no default, or a route set by hand leads to a
    gateway that is gone ("No route to host"), while the link itself is up. Lets the network manager (systemd-networkd,
    NetworkManager or ifupdown) apply its configuration to the interface again.
  tags: [network, route, address, networkd]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [the interface is down or has no carrier, the gateway does not answer]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: node_network_route_*, direction: below }
    logs:
      - "network is unreachable"
      - "(no route to host|host (is )?unreachable)"
      - "(no|missing|lost|without).*default (route|gateway)"
      - "default (route|gateway).*(missing|lost|gone|not (found|set))"
      - "(address|route) .*(removed|missing|lost|gone)"
  max_route: execute
  scope: host
  max_duration: 3m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/networkctl.html
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.network.html

parameters:
  interface:
    type: text
    description: The interface. If empty, the only one that lacks a route through a gateway configured in networkd.
    from: "has(service.interface) ? service.interface : incident.labels.interface"
    default: ""
    pattern: "[A-Za-z0-9_.:@-]{0,15}"
  manager:
    type: text
    description: The program that configures it.
    default: networkd
    one_of: [networkd, networkmanager, ifupdown]
  missing: { obsolete: true }

diagnose:
  - name: default_route_is_missing
    type: inspect
    source: lines
    path: [/proc/net/route, "/{etc,run}/systemd/network/*.network"]
    pattern: '^(Gateway=[0-9.]+$|\S+\t00000000\t)'
    select: item.path
    expect: "!('/proc/net/route' in result.items) && (params.interface != '' || result.count > 0)"
    measures: true
    reason: Some hosts are meant to have none, so the interface must be named or have a configured gateway.
  - name: link_is_up
    type: command
    when: params.interface != ''
    argv: [ip, -oneline, link, show, dev, "${params.interface}"]
    expect_exit: [0, 1]
    expect: result.stdout.contains('LOWER_UP')
  - name: networkd_runs
    type: systemd_unit
    when: params.manager == 'networkd'
    unit: systemd-networkd.service
    expect: result.active_state == 'active'
    weight: weak

pre_execution_checks:
  - use: severity_warrants_action
  - { name: routes, type: command, argv: [ip, -4, route, show], expect: size(result.stdout) < 65000 }
  - name: configured
    type: inspect
    source: files
    path: /{etc,run}/systemd/network/*.network
    where: params.manager == 'networkd' && item.type == 'file'
    select: >-
      {'name': item.text.capture(r'(?m)^Name=([\w.:@-]+)$'), 'gateways': item.text.captures('(?m)^Gateway=([0-9.]+)$')}
  - name: incomplete
    type: inspect
    source: list
    items: ${checks.configured.items}
    where: item.gateways.exists(g, !checks.routes.stdout.contains('via ' + g + ' dev ' + item.name + ' '))
    select: item.name
  - name: interface
    type: value
    values:
      name: "params.interface != '' ? params.interface : checks.incomplete.items.distinct().join(' ')"
      lacks_route: result.name in checks.incomplete.items || !checks.routes.stdout.matches('(?m)^default ')
      gateways: checks.configured.items.filter(c, c.name == result.name).map(c, c.gateways).flatten()
    expect: result.name.matches(r'^\S+$') && result.lacks_route
    fail_action: escalate
    reason: No route is missing, or the interface is ambiguous. In that case, configure the service's `interface`.
  - name: has_carrier
    type: link
    interface: ${checks.interface.name}
    expect: result.carrier
    fail_action: escalate
  - name: manual_routes
    type: command
    when: params.manager == 'networkd'
    argv: [ip, -4, route, show, dev, "${checks.interface.name}", proto, boot]
  - name: manual_gateways_are_dead
    type: command
    when: params.manager == 'networkd'
    argv: [ip, -4, neighbour, show, dev, "${checks.interface.name}", nud, failed, nud, incomplete]
    expect: checks.manual_routes.stdout.captures(r'via (\S+)').all(gateway, gateway in result.stdout.words())
    retries: 3
    fail_action: escalate
    reason: networkd would remove a manual route, which may be deliberate if its gateway responds.

steps:
  - name: reconfigure_with_networkd
    type: command
    when: params.manager == 'networkd'
    argv: [networkctl, reconfigure, "${checks.interface.name}"]
  - name: reapply_with_networkmanager
    type: command
    when: params.manager == 'networkmanager'
    argv: [nmcli, device, reapply, "${checks.interface.name}"]
  - name: reapply_with_ifupdown
    type: command
    when: params.manager == 'ifupdown'
    argv: [ifup, --force, "${checks.interface.name}"]
    timeout: 60s

verification:
  - name: routes_are_back
    type: command
    argv: [ip, -4, route, show, dev, "${checks.interface.name}"]
    expect: result.stdout.contains('via ') && checks.interface.gateways.all(g, result.stdout.contains('via ' + g + ' '))
    retries: 20
    hold: 2s
  - use: health_check_recovers

no_rollback_reason: The network manager applies the host's own configuration, and cannot return to a partial state.
