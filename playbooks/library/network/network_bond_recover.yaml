metadata:
  name: network_bond_recover
  version: "1.0.0"
  description: >
    A bond runs on fewer links than it has: "bond0: (slave eth1): link status definitely down,
    disabling slave", "MII Status: down" of one member whose cable has a link again, bonding slaves
    active fewer than configured, a member was released. Sets the member up and puts it back into the
    bond.
  tags: [network, bond, bonding, redundancy]
  impact: change
  idempotent: true
  services: []
  not_when:
    - the member has no carrier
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
    description: The member that is missing. There is no safe guess.
    from: "has(service.bond_member) ? service.bond_member : incident.labels.slave"
    default: ""
    pattern: "[A-Za-z0-9_.-]{0,15}"

diagnose:
  - name: a_member_is_down
    type: command
    argv: [grep, -c, "MII Status: down", "/proc/net/bonding/${params.bond}"]
    expect_exit: [0, 1]
    expect: result.stdout != '0'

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
  - name: the_member_is_known
    type: condition
    condition: params.member != ''
    fail_action: escalate
  - name: it_has_a_link
    type: command
    argv: [ip, -o, link, show, dev, "${params.member}"]
    expect: "!result.stdout.contains('NO-CARRIER')"
    timeout_seconds: 5
    fail_action: escalate
    reason: A member without a carrier needs its cable.
  - name: the_bond_still_carries
    type: command
    argv: [ip, -o, link, show, dev, "${params.bond}"]
    expect: result.stdout.contains('LOWER_UP')
    timeout_seconds: 5
    fail_action: escalate
    reason: If the bond itself is down, a person on the console decides.

steps:
  - name: take_the_member_down
    type: command
    argv: [ip, link, set, dev, "${params.member}", down]
    timeout_seconds: 10
    reason: A bond takes only members that are down.
  - name: put_it_into_the_bond
    type: command
    argv: [ip, link, set, dev, "${params.member}", master, "${params.bond}"]
    timeout_seconds: 10
  - name: set_it_up
    type: command
    argv: [ip, link, set, dev, "${params.member}", up]
    timeout_seconds: 10

verification:
  - name: it_is_a_member_and_up
    type: command
    argv: [ip, -o, link, show, master, "${params.bond}"]
    expect: result.stdout.contains(params.member)
    timeout_seconds: 5
    retries: 10
    hold: 2s
  - name: no_member_is_down
    type: command
    argv: [grep, -c, "MII Status: down", "/proc/net/bonding/${params.bond}"]
    expect_exit: [0, 1]
    expect: result.stdout == '0'
    timeout_seconds: 5
    retries: 10

rollback:
  - name: up_all_the_same
    type: command
    argv: [ip, link, set, dev, "${params.member}", up]
    undoes: take_the_member_down
    timeout_seconds: 10
