metadata:
  name: firewall_ruleset_restore
  version: "2.0.0"
  summary: Replace the loaded nftables rules with the configured ones.
  description: >
    The firewall's rules are not those that are configured: the nftables ruleset is empty or was flushed,
    nftables.service failed, a rule that was added by hand drops traffic to a service that answers on the host itself,
    clients time out from outside. Or one chain was flushed, and whoever asks a service behind it logs "connect timed
    out" or "urlopen error timed out" and answers 502 or 503 himself, slowly, though both sides run. Checks
    /etc/nftables.conf and loads it again in one transaction. What it opens or closes matters, so a person agrees first.
  tags: [network, firewall, nftables, ruleset]
  impact: change
  idempotent: true
  services: []
  not_when: [addresses were blocked on purpose after an attack]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: systemd.units_failed, direction: above }
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
    events: [{ kind: unit_failed, unit: nftables.service }]
    logs:
      - "(connect(ion)?( attempt| to \\S+)?|urlopen error|dial tcp .*) (timed out|timeout)"
      - "(nftables|firewall|iptables|ruleset).*(empty|missing|flush|differs|not loaded|failed)"
      - "(dropped|blocked|rejected) by (the )?(firewall|nftables|netfilter)"
  max_route: ask
  proof: tested
  scope: host
  max_duration: 4m
  references:
    - https://wiki.nftables.org/wiki-nftables/index.php/Atomic_rule_replacement

parameters:
  ruleset:
    type: text
    description: The file with the configured rules.
    default: /etc/nftables.conf
    pattern: "/etc/[A-Za-z0-9_./-]+"

diagnose:
  - name: firewall_is_enabled
    type: command
    argv: [systemctl, is-enabled, nftables.service]
    expect_exit: [0, 1, 4]
    expect: result.exit == 0
    reason: Most hosts without rules have none on purpose.
  - { name: no_rules_are_loaded, type: command, argv: [nft, list, ruleset], expect: result.stdout == '', weight: weak }
  - name: chain_is_empty
    type: command
    argv: [nft, --stateless, list, ruleset]
    expect: >-
      size(result.stdout.captures('(?m)^table ')) == 1 &&
      result.stdout.matches(r'\tchain \S+ [{]\n(\t\ttype .*\n)?\t[}]') ? true : null
    weight: weak
    reason: Further tables usually belong to Docker, libvirt or fail2ban, whose chains are often empty.
  - name: file_is_valid
    type: service
    operation: test_config
    argv: [nft, --check, --file, "${params.ruleset}"]
    weight: weak

pre_execution_checks:
  - use: severity_warrants_action
  - name: file_is_loadable
    type: service
    operation: test_config
    argv: [nft, --check, --file, "${params.ruleset}"]
    fail_action: escalate
  - name: file_flushes_old_rules
    type: inspect
    source: lines
    path: ${params.ruleset}
    follow: true
    pattern: ^flush ruleset
    expect: result.count > 0
    fail_action: escalate
    reason: Otherwise the rules would be loaded twice.
  - name: loaded_rules
    type: command
    argv: [nft, list, ruleset]
    expect: size(result.stdout) < 65000
    fail_action: escalate
    reason: The rollback needs a complete copy of the loaded rules.

steps:
  - { name: load_rules, type: command, argv: [nft, --file, "${params.ruleset}"] }

verification:
  - { name: rules_are_loaded, type: command, argv: [nft, list, ruleset], expect: result.stdout != '', hold: 2s }
  - use: health_check_recovers
  - use: check_passes

rollback:
  - name: restore_rules
    type: command
    argv: [nft, --file, "-"]
    stdin: "flush ruleset\n${checks.loaded_rules.stdout}\n"
    undoes: load_rules
