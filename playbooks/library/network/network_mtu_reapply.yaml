metadata:
  name: network_mtu_reapply
  version: "2.0.0"
  summary: Set an interface back to the MTU in its systemd-networkd configuration.
  description: >
    Large packets are lost on an interface while small ones arrive: ping with many bytes has 100% packet loss, "message
    too long", "frag needed", transfers and TLS handshakes stall after their first bytes, the interface has another MTU
    than its configuration says, such as jumbo frames of 9000 that the switch does not pass. Sets the MTU that
    systemd-networkd is configured with; addresses and routes stay as they are.
  tags: [network, mtu, jumbo, packet, fragment]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [the interface is down or has no carrier, small packets are lost as well]
  signature:
    series: [{ metric: check.state, direction: above }, { metric: health.up, direction: below }]
    logs:
      - "\\bmtu\\b"
      - "jumbo"
      - "message too long"
      - "frag(mentation)? needed"
      - "(large|big|[0-9]{4} bytes?).*(packet|ping|frame)|(packet|ping|frame)s?.*(large|big|[0-9]{4} bytes?)"
  max_route: execute
  scope: host
  max_duration: 3m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.network.html

parameters:
  interface:
    type: text
    description: The interface.
    from: "has(service.interface) ? service.interface : incident.labels.interface"
    default: lo
    pattern: "[A-Za-z0-9_.:@-]{1,15}"
  configured: { obsolete: true }

diagnose:
  # The items are the current MTU and the configured one.
  - name: mtu_differs
    type: inspect
    source: files
    path: ["/sys/class/net/${params.interface}/mtu", "/{etc,run}/systemd/network/*.network"]
    where: item.type == 'file' && (item.name == 'mtu' || 'Name=' + params.interface in item.text.lines())
    select: item.text.capture(r'(?m)(?:\A|^\[Link\][^\[]*^MTUBytes=)(\d+)$')
    expect: size(result.items.filter(mtu, mtu != '').distinct()) == 2
    measures: true

pre_execution_checks:
  - use: severity_warrants_action
  - name: configured
    type: inspect
    source: files
    path: /{etc,run}/systemd/network/*.network
    where: item.type == 'file' && 'Name=' + params.interface in item.text.lines()
    select: item.text.capture(r'(?m)^\[Link\][^\[]*^MTUBytes=(\d+)$')
    expect: size(result.items.distinct()) == 1 && result.items[0].matches('^[0-9]{3,5}$')
    reason: The interface must have exactly one configured MTU.
  - name: mtu_still_differs
    type: link
    interface: ${params.interface}
    expect: result.mtu != int(checks.configured.items[0])

steps:
  - name: set_mtu
    type: link
    interface: ${params.interface}
    operation: set_mtu
    mtu: ${int(checks.configured.items[0])}

verification:
  - name: mtu_stays_set
    type: link
    interface: ${params.interface}
    expect: result.mtu == int(checks.configured.items[0])
    hold: 2s
  - use: health_check_recovers
  - use: check_passes
