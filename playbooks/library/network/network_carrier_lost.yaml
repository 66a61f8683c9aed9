metadata:
  name: network_carrier_lost
  version: "2.0.0"
  summary: Escalate an interface without a carrier, so that an operator checks the cable and the switch.
  description: >
    A network interface has no carrier: "NIC Link is Down", NO-CARRIER, "Lost carrier", "link is not ready", the cable
    was pulled, the switch port or the other end is off, or the link flaps between up and down. Services can't reach
    other machines any more: "No route to host", "timed out". Software can't plug it in; a person checks cable,
    transceiver and switch.
  tags: [network, link, carrier, hardware]
  impact: change
  idempotent: true
  services: []
  signature:
    series:
      - { metric: node_network_carrier, direction: below }
      - { metric: node_network_up, direction: below }
      - { metric: system.network_receive_bytes_per_second, direction: below }
      - { metric: "system.network_*_errors", direction: above }
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
    logs:
      - "(no route to host|EHOSTUNREACH)"
      - "(connect(ion)?( attempt| to \\S+)?|urlopen error|dial tcp .*) (timed out|timeout)"
      - "link is down"
      - "no[- ]carrier|lost carrier"
      - "link (is not ready|flap|went down)"
  max_route: escalate
  proof: linted

parameters:
  interface:
    type: text
    description: The interface. If empty, those of the default routes.
    from: "has(service.interface) ? service.interface : incident.labels.interface"
    default: ""
    pattern: "[A-Za-z0-9_.:@-]{0,15}"

diagnose:
  - name: interface_has_no_carrier
    type: command
    when: params.interface != ''
    argv: [ip, -o, link, show, dev, "${params.interface}"]
    expect: result.stdout.contains('NO-CARRIER')
  - name: no_default_route_has_carrier
    type: command
    when: params.interface == ''
    argv: [ip, -4, route, show, default]
    expect: result.stdout.matches('(?m) linkdown *$') && !result.stdout.matches('(?m)([^n ]|[^w ]n) *$')
    reason: An unused bridge has no carrier either, but no default route leads through it.
