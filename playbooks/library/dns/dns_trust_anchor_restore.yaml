metadata:
  name: dns_trust_anchor_restore
  version: "1.0.0"
  description: >
    The DNS resolver unbound does not start, or no name resolves, because the file with its trust anchor for DNSSEC is
    empty: "failed to read /var/lib/unbound/root.key", "error reading auto-trust-anchor-file", "error in trustanchors
    config", "module init for module validator failed". A full disk or a lost power supply emptied it while
    unbound renewed it. Puts the root zone's anchor there that the system's packages bring, and starts unbound again.
  tags: [dns, unbound, dnssec, trust anchor, root.key, resolver]
  impact: change
  idempotent: true
  proof: proven
  services: [unbound]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: systemd.unit_active, direction: below }
      - { metric: unbound_up, direction: below }
      - { metric: process.instances, direction: below }
    logs:
      - "failed to read /[^ ]+[.]key"
      - "error reading (auto-)?trust-anchor-file"
      - "error in trustanchors config"
      - "module init for module validator failed"
  max_route: execute
  scope: service
  max_duration: 3m
  references:
    - https://unbound.docs.nlnetlabs.nl/en/latest/manpages/unbound-anchor.html

parameters:
  anchor:
    type: text
    description: The file in which unbound keeps the anchor and renews it.
    from: service.trust_anchor
    default: /var/lib/unbound/root.key
    pattern: "/[A-Za-z0-9_./@-]+"
  origin:
    type: text
    description: The root zone's anchor as the system's packages bring it.
    default: /usr/share/dns/root.key
    pattern: "/[A-Za-z0-9_./@-]+"
  probe_name:
    type: text
    description: A name that has to resolve.
    from: service.dns_probe_name
    default: none
    pattern: "[A-Za-z0-9_.-]+"

diagnose:
  - name: its_anchor_holds_no_key
    measures: true
    type: command
    argv: [awk, '!/^[ \t]*;/ && /[ \t](DNSKEY|DS)[ \t]/ { found = 1 } END { exit found }', "${params.anchor}"]
    timeout: 2s
  - name: a_good_one_is_at_hand
    type: command
    argv: [grep, --count, --extended-regexp, "^[.][[:space:]].*(DNSKEY|DS)[[:space:]]", "${params.origin}"]
    timeout: 2s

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
  - name: its_unit_is_known
    type: condition
    condition: has(service.unit)
    fail_action: escalate
    reason: Configure `unit` of this service.
  - name: nobody_keeps_it_down
    type: systemd_unit
    unit: ${service.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run.
  - name: it_reads_its_anchor_there
    type: command
    argv: [unbound-checkconf, -o, auto-trust-anchor-file]
    expect: result.stdout.trim() == params.anchor
    timeout_seconds: 10
    fail_action: escalate
    reason: It has another anchor, or several, of which one may be of a zone of the house.
  - name: its_anchor_still_holds_no_key
    type: command
    argv: [awk, '!/^[ \t]*;/ && /[ \t](DNSKEY|DS)[ \t]/ { found = 1 } END { exit found }', "${params.anchor}"]
    timeout_seconds: 5
    reason: What holds a key is not replaced.
  - name: a_good_one_is_still_at_hand
    type: command
    argv: [grep, --count, --extended-regexp, "^[.][[:space:]].*(DNSKEY|DS)[[:space:]]", "${params.origin}"]
    timeout_seconds: 5
    fail_action: escalate
    reason: Install dns-root-data, or let unbound-anchor fetch it.
  - name: whose_it_is
    type: command
    argv: [stat, "--format=%U", --, "${params.anchor}"]
    expect: result.stdout.trim().matches('[a-z_][a-z0-9_-]*')
    timeout_seconds: 5
    fail_action: escalate

steps:
  - name: put_a_good_one_there
    type: command
    argv: [runuser, -u, "${checks.whose_it_is.stdout.trim()}", --, cp, --remove-destination, --no-target-directory, --, "${params.origin}", "${params.anchor}"]
    timeout_seconds: 10
    fail_action: escalate
    reason: As its owner, since he may have put a link there.
  - name: forget_its_failures
    type: systemd_unit
    unit: ${service.unit}
    operation: reset_failed
    timeout_seconds: 20
    fail_action: warn
  - name: start_it_anew
    type: systemd_unit
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 60
    fail_action: escalate

verification:
  - name: it_stays_active
    type: systemd_unit
    unit: ${service.unit}
    expect_state: active
    retries: 5
    hold: 3s
  - name: the_name_resolves
    type: command
    when: params.probe_name != 'none'
    argv: [timeout, "4", getent, -s, "hosts:dns", hosts, "${params.probe_name}"]
    timeout_seconds: 6
    retries: 10
    hold: 2s

no_rollback_reason: The file that is replaced held no key, and unbound does not start with it.
