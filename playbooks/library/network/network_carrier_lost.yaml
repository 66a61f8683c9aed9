metadata:
  name: network_carrier_lost
  version: "1.1.0"
  description: >
    A network interface has no carrier: "NIC Link is Down", NO-CARRIER, "Lost carrier", "link is not
    ready", the cable was pulled, the switch port or the other end is off, or the link flaps between
    up and down. Services can't reach other machines any more: "No route to host", "timed out". Software
    can't plug it in; a person checks cable, transceiver and switch.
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
    description: The interface.
    from: "has(service.interface) ? service.interface : incident.labels.interface"
    default: ""
    pattern: "[A-Za-z0-9_.:@-]{0,15}"

diagnose:
  - name: it_is_up_without_a_link
    type: command
    when: params.interface != ''
    argv: [ip, -o, link, show, dev, "${params.interface}"]
    expect: result.stdout.contains('NO-CARRIER')
  - name: the_way_to_everybody_else_has_no_link
    type: command
    when: params.interface == ''
    argv: [ip, -4, route, show, default]
    expect: result.stdout.matches('(?m) linkdown *$') && !result.stdout.matches('(?m)([^n ]|[^w ]n) *$')
    reason: Many a bridge without a container has no carrier either, and nobody misses it; but no default route
      leads through one.
