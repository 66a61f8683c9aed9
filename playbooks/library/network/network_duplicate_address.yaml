metadata:
  name: network_duplicate_address
  version: "2.0.0"
  summary: Escalate an address conflict, so that an operator decides which machine keeps the address.
  description: >
    Two machines use the same address: "IPv6: eth0: IPv6 duplicate address detected", "address conflict detected",
    "duplicate use of 10.0.0.5 detected", ARP answers come from two hardware addresses, connections break now and then.
    Whoever is wrong has to give it up; a person finds the other machine and decides.
  tags: [network, address, conflict, arp]
  impact: change
  idempotent: true
  services: []
  signature:
    series: [{ metric: "system.network_*_errors", direction: above }, { metric: health.up, direction: below }]
    logs:
      - "duplicate (ip |ipv6 )?address"
      - "address conflict|conflicting address"
      - "duplicate use of"
      - "dadfailed"
  max_route: escalate
  proof: linted

diagnose:
  - name: duplicate_address_detection_failed
    type: command
    argv: [ip, -o, addr, show, dadfailed]
    expect: result.stdout != ''
    weight: weak
