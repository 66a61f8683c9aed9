metadata:
  name: ssh_bruteforce_block
  version: "1.0.2"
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
    description: The address to drop. It must be given by hand, since what was logged may be forged.
    default: ""
    pattern: "([0-9]{1,3}(\\.[0-9]{1,3}){3})?"
  never:
    type: text_list
    description: Addresses that are never dropped.
    default: ["127.0.0.1", "0.0.0.0", "255.255.255.255"]

diagnose:
  - name: many_logins_fail
    type: command
    argv: [journalctl, --since=-10min, --identifier=sshd, --identifier=sshd-session, --lines=300, --reverse, --output=cat, --quiet, --no-pager]
    expect: result.stdout.matches('(?s)(Failed password.*){20}')
    timeout: 3500ms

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
  - name: the_address_is_given
    type: condition
    condition: params.address != '' && !(params.address in params.never)
    fail_action: escalate
    reason: Approve with `--param address=…` after looking at the log.
  - name: it_guessed_passwords
    type: command
    argv: [journalctl, --since=-6h, --identifier=sshd, --identifier=sshd-session, --lines=2000, --reverse, --grep, "${params.address}", --output=cat, --quiet, --no-pager]
    expect: "result.stdout.contains('Failed password') && result.stdout.contains('from ' + params.address + ' ')"
    timeout_seconds: 20
    fail_action: escalate
    reason: An address that failed no login is mistyped.

steps:
  - name: a_table_of_its_own
    type: command
    argv: [nft, add, table, inet, hale_blocked]
    timeout_seconds: 10
  - name: a_set_that_forgets
    type: command
    argv: [nft, add, set, inet, hale_blocked, addresses, "{ type ipv4_addr; flags timeout; timeout 1d; }"]
    timeout_seconds: 10
  - name: a_chain
    type: command
    argv: [nft, add, chain, inet, hale_blocked, input, "{ type filter hook input priority -150; policy accept; }"]
    timeout_seconds: 10
  - name: no_rule_twice
    type: command
    argv: [nft, flush, chain, inet, hale_blocked, input]
    timeout_seconds: 10
  - name: the_rule
    type: command
    argv: [nft, add, rule, inet, hale_blocked, input, ip, saddr, "@addresses", tcp, dport, "22", drop]
    timeout_seconds: 10
  - name: block_it
    type: command
    argv: [nft, add, element, inet, hale_blocked, addresses, "{ ${params.address} }"]
    timeout_seconds: 10

verification:
  - name: it_is_blocked
    type: command
    argv: [nft, get, element, inet, hale_blocked, addresses, "{ ${params.address} }"]
    timeout_seconds: 10
    hold: 2s

rollback:
  - name: block_nobody
    type: command
    argv: [nft, delete, element, inet, hale_blocked, addresses, "{ ${params.address} }"]
    undoes: block_it
    timeout_seconds: 10
