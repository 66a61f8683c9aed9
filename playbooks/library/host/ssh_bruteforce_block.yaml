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
  proof: linted
  scope: host
  max_duration: 2m
  references:
    - https://wiki.nftables.org/wiki-nftables/index.php/Sets

parameters:
  address:
    type: text
    description: The address to block. An operator must set it, because log lines can be forged.
    default: ""
    pattern: "([0-9]{1,3}(\\.[0-9]{1,3}){3})?"
  never:
    type: text_list
    description: Addresses that are never blocked.
    default: ["127.0.0.1", "0.0.0.0", "255.255.255.255"]

diagnose:
  - name: many_logins_fail
    type: command
    argv: [journalctl, --since=-10min, --identifier=sshd, --identifier=sshd-session,
      --lines=300, --reverse, --output=cat, --quiet, --no-pager]
    expect: result.stdout.matches('(?s)(Failed password.*){20}')
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: address_is_set
    type: condition
    condition: params.address != '' && !(params.address in params.never)
    fail_action: escalate
    reason: Review the log, then approve with `--param address=ADDRESS`.
  - name: address_failed_logins
    type: command
    argv: [journalctl, --since=-6h, --identifier=sshd, --identifier=sshd-session,
      --lines=2000, --reverse, --grep, "${params.address}", --output=cat, --quiet, --no-pager]
    expect: "result.stdout.contains('Failed password') && result.stdout.contains('from ' + params.address + ' ')"
    timeout: 20s
    fail_action: escalate
    reason: An address without failed logins is probably mistyped.

steps:
  - name: add_table
    type: command
    argv: [nft, add, table, inet, hale_blocked]
    timeout: 10s
  - name: add_set
    type: command
    argv: [nft, add, set, inet, hale_blocked, addresses, "{ type ipv4_addr; flags timeout; timeout 1d; }"]
    timeout: 10s
  - name: add_chain
    type: command
    argv: [nft, add, chain, inet, hale_blocked, input, "{ type filter hook input priority -150; policy accept; }"]
    timeout: 10s
  - name: flush_chain
    type: command
    argv: [nft, flush, chain, inet, hale_blocked, input]
    timeout: 10s
    reason: A second run must not duplicate the rule.
  - name: add_rule
    type: command
    argv: [nft, add, rule, inet, hale_blocked, input, ip, saddr, "@addresses", tcp, dport, "22", drop]
    timeout: 10s
  - name: block_address
    type: command
    argv: [nft, add, element, inet, hale_blocked, addresses, "{ ${params.address} }"]
    timeout: 10s

verification:
  - name: address_is_blocked
    type: command
    argv: [nft, get, element, inet, hale_blocked, addresses, "{ ${params.address} }"]
    timeout: 10s
    hold: 2s

rollback:
  - name: unblock_address
    type: command
    argv: [nft, delete, element, inet, hale_blocked, addresses, "{ ${params.address} }"]
    undoes: block_address
    timeout: 10s
