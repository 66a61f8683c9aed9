metadata:
  name: ssh_bruteforce_block
  version: "2.0.0"
  summary: Block an address that guesses SSH passwords, for one day.
  description: >
    One address guesses ssh passwords: "Failed password for invalid user admin from 203.0.113.7",
    "maximum authentication attempts exceeded", "Too many authentication failures", hundreds of
    failed logins in minutes, sshd is busy and "beginning MaxStartups throttling" keeps others out.
    After a person agreed, the address is dropped by nftables for a day.
  tags: [ssh, security, firewall, bruteforce]
  impact: change
  idempotent: true
  services: [sshd, ssh]
  not_when:
    - a colleague forgot the password
    - the attacker logged in
  signature:
    series:
      - { metric: log.errors, direction: above }
      - { metric: check.state, direction: above }
    logs:
      - "failed password for (invalid user )?"
      - "too many authentication failures|maximum authentication attempts"
      - "MaxStartups throttling"
  max_route: ask
  proof: proven
  scope: host
  max_duration: 4m
  references:
    - https://wiki.nftables.org/wiki-nftables/index.php/Sets

parameters:
  address:
    type: text
    description: The address to block. By default, the one with the most failed passwords, if it has at least 20.
    default: ""
    pattern: "([0-9]{1,3}(\\.[0-9]{1,3}){3})?"
  never:
    type: text_list
    description: Addresses that are never blocked.
    default: ["127.0.0.1", "0.0.0.0", "255.255.255.255"]

# Any user can log under sshd's name, so only root's messages count.
diagnose:
  - name: many_logins_fail
    type: command
    argv: [journalctl, _UID=0, --since=-10min, --identifier=sshd, --identifier=sshd-session,
      --grep, ^Failed password, --lines=20, --reverse, --output=cat, --quiet]
    expect_exit: [0, 1]
    expect: size(result.stdout.lines()) >= 20
    timeout: 3500ms
    measures: true
    recheck: true

pre_execution_checks:
  - use: severity_warrants_action
  # A client chooses the user name, which may resemble an address. The end of the line is sshd's.
  - name: failures
    type: command
    argv: [journalctl, _UID=0, --since=-6h, --identifier=sshd, --identifier=sshd-session, --grep,
      "^Failed password .* from ${params.address == '' ? '[0-9.]+' : params.address.quoteRegex()} port [0-9]+ ssh2$",
      --lines=200, --reverse, --output=cat, --quiet]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    fail_action: escalate
    reason: No password has failed from that address, or from any IPv4 address.
  - name: sources
    type: value
    values: { all: "checks.failures.stdout.captures('(?m) from ([0-9.]+) port [0-9]+ ssh2$')" }
  - name: source
    type: inspect
    source: list
    items: ${checks.sources.all.distinct()}
    where: "!(item in params.never) && (params.address != '' || size(checks.sources.all.filter(a, a == item)) >= 20)"
    sort: -size(checks.sources.all.filter(a, a == item))
    first: 1
    expect: result.count == 1
    fail_action: escalate
    reason: >-
      No address that may be blocked has 20 of the last 200 failures. Choose one with
      `hale playbook run ssh_bruteforce_block --param address=ADDRESS`.
  - name: has_never_logged_in
    type: command
    when: params.address == ''
    argv: [journalctl, _UID=0, --since=-30d, --identifier=sshd, --identifier=sshd-session,
      --grep, "^Accepted .* from ${checks.source.items[0].quoteRegex()} port ", --lines=1, --reverse, --quiet]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    fail_action: escalate
    reason: A login from the address has succeeded, so colleagues share it or a password was guessed.
  - { name: listeners, type: command, argv: [ss, --tcp, --listening, --numeric, --processes, --no-header] }
  - name: ports
    type: value
    values:
      own: checks.listeners.stdout.captures('(?m)^LISTEN +[0-9]+ +[0-9]+ +[^ ]+:([0-9]+) .*"sshd"').distinct()
      # With socket activation, only systemd listens.
      text: "result.own == [] ? '22' : result.own.join(', ')"
  - { name: rules, type: command, argv: [nft, list, chain, inet, hale_blocked, input], expect_exit: [0, 1] }

steps:
  - name: add_table
    type: command
    argv: [nft, add, table, inet, hale_blocked]
  - name: add_set
    type: command
    argv: [nft, add, set, inet, hale_blocked, addresses, "{ type ipv4_addr; flags timeout; timeout 1d; }"]
  - name: add_chain
    type: command
    argv: [nft, add, chain, inet, hale_blocked, input, "{ type filter hook input priority -150; policy accept; }"]
  - { name: add_port_set, type: command, argv: [nft, add, set, inet, hale_blocked, ports, "{ type inet_service; }"] }
  - name: add_ports
    type: command
    argv: [nft, add, element, inet, hale_blocked, ports, "{ ${checks.ports.text} }"]
  - name: add_rule
    type: command
    when: "!checks.rules.stdout.contains('@ports')"
    argv: [nft, add, rule, inet, hale_blocked, input, ip, saddr, "@addresses", tcp, dport, "@ports", drop]
  - name: block_address
    type: command
    argv: [nft, add, element, inet, hale_blocked, addresses, "{ ${checks.source.items[0]} }"]

verification:
  - name: guessing_has_stopped
    type: command
    argv: [journalctl, _UID=0, --since=-5s, --identifier=sshd, --identifier=sshd-session,
      --grep, "^Failed password .* from ${checks.source.items[0].quoteRegex()} port [0-9]+ ssh2$", --quiet]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    retries: 15
    hold: 10s

rollback:
  - name: unblock_address
    type: command
    argv: [nft, delete, element, inet, hale_blocked, addresses, "{ ${checks.source.items[0]} }"]
    undoes: block_address
