metadata:
  name: network_bond_recover
  version: "2.0.0"
  summary: Put a member that has a carrier back into its bond and set it up.
  description: >
    A bond runs on fewer links than it has: "bond0: (slave eth1): link status definitely down, disabling slave", "MII
    Status: down" of one member whose cable has a link again, bonding slaves active fewer than configured, a member was
    released. Sets the member up and puts it back into the bond.
  tags: [network, bond, bonding, redundancy]
  impact: change
  idempotent: true
  services: []
  not_when: [the member has no carrier]
  signature:
    series:
      - { metric: node_bonding_active, direction: below }
      - { metric: node_bonding_slaves, direction: above }
      - { metric: check.state, direction: above }
    logs:
      - "bond[0-9]+: .*(link status (definitely )?down|disabling|releasing|removing)"
      - "bond.*(degraded|slave|member).*(down|missing|fewer)"
      - "MII Status: down"
  max_route: ask
  proof: linted
  scope: host
  max_duration: 3m
  references:
    - https://docs.kernel.org/networking/bonding.html

parameters:
  bond:
    type: text
    description: The bond.
    from: "has(service.bond) ? service.bond : incident.labels.master"
    default: bond0
    pattern: "[A-Za-z0-9_.-]{1,15}"
  member:
    type: text
    description: The member that is down or was released. Hale does not guess it.
    from: "has(service.bond_member) ? service.bond_member : incident.labels.slave"
    default: ""
    pattern: "[A-Za-z0-9_.-]{0,15}"

diagnose:
  - name: member_is_down
    type: command
    argv: [grep, -c, "MII Status: down", "/proc/net/bonding/${params.bond}"]
    expect_exit: [0, 1]
    expect: result.stdout != '0'

pre_execution_checks:
  - use: severity_warrants_action
  - { name: member_is_known, type: condition, condition: params.member != '', fail_action: escalate }
  - name: member_has_carrier
    type: command
    argv: [ip, -o, link, show, dev, "${params.member}"]
    expect: "!result.stdout.contains('NO-CARRIER')"
    fail_action: escalate
    reason: An operator must check the cable and the switch port.
  - name: member_has_no_other_master
    type: condition
    condition: checks.member_has_carrier.stdout.capture(r' master (\S+)') in ['', params.bond]
    fail_action: escalate
  - name: bond_is_up
    type: command
    argv: [ip, -o, link, show, dev, "${params.bond}"]
    expect: result.stdout.contains('LOWER_UP')
    fail_action: escalate
    reason: A bond that is down should be repaired from the console.

steps:
  - name: set_member_down
    type: command
    argv: [ip, link, set, dev, "${params.member}", down]
    reason: A bond accepts only members that are down.
  - { name: add_member, type: command, argv: [ip, link, set, dev, "${params.member}", master, "${params.bond}"] }
  - { name: set_member_up, type: command, argv: [ip, link, set, dev, "${params.member}", up] }

verification:
  - name: member_is_in_bond
    type: command
    argv: [ip, -o, link, show, master, "${params.bond}"]
    expect: result.stdout.contains(params.member)
    retries: 10
    hold: 2s
  - name: no_member_is_down
    type: command
    argv: [grep, -c, "MII Status: down", "/proc/net/bonding/${params.bond}"]
    expect_exit: [0, 1]
    expect: result.stdout == '0'
    retries: 10

rollback:
  - name: release_member
    type: command
    when: "!checks.member_has_carrier.stdout.contains(' master ')"
    argv: [ip, link, set, dev, "${params.member}", nomaster]
    undoes: add_member
  - { name: keep_member_up, type: command, argv: [ip, link, set, dev, "${params.member}", up], undoes: set_member_down }
