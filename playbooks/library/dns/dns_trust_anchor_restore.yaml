metadata:
  name: dns_trust_anchor_restore
  version: "2.0.0"
  summary: Replace unbound's empty DNSSEC trust anchor with the packaged one, and restart unbound.
  description: >
    The DNS resolver unbound does not start, or no name resolves, because the file with its trust anchor for DNSSEC is
    empty: "failed to read /var/lib/unbound/root.key", "error reading auto-trust-anchor-file", "error in trustanchors
    config", "module init for module validator failed". A full disk or a lost power supply emptied it while unbound
    renewed it. Puts the root zone's anchor there that the system's packages bring, and starts unbound again.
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
    description: The file in which unbound maintains the trust anchor.
    from: service.trust_anchor
    default: /var/lib/unbound/root.key
    pattern: "/[A-Za-z0-9_./@-]+"
  origin:
    type: text
    description: The root zone's trust anchor from the system's packages.
    default: /usr/share/dns/root.key
    pattern: "/[A-Za-z0-9_./@-]+"
  probe_name:
    type: text
    description: A name that must resolve afterwards.
    from: service.dns_probe_name
    default: none
    pattern: "[A-Za-z0-9_.-]+"

diagnose:
  - name: anchor_has_no_key
    type: inspect
    source: files
    path: ${params.anchor}
    where: item.type == 'file' && !item.text.matches(r'(?m)^[^;\n]*\s(DNSKEY|DS)\s')
    expect: result.count == 1
    measures: true
  - name: packaged_anchor_exists
    type: inspect
    source: lines
    path: ${params.origin}
    pattern: '^[.]\s.*(DNSKEY|DS)\s'
    expect: result.count > 0

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_restart
  - name: unbound_uses_this_anchor
    type: service
    operation: test_config
    argv: [unbound-checkconf, -o, auto-trust-anchor-file]
    expect: result.valid && result.output.lines().filter(line, line.startsWith('/')) == [params.anchor]
    fail_action: escalate
    reason: With another anchor, or several, the file may belong to a private zone.
  - name: anchor_still_has_no_key
    type: inspect
    source: files
    path: ${params.anchor}
    where: item.type == 'file' && !item.text.matches(r'(?m)^[^;\n]*\s(DNSKEY|DS)\s')
    expect: result.count == 1
  - name: packaged_keys
    type: inspect
    source: lines
    path: ${params.origin}
    pattern: '^[.]\s.*(DNSKEY|DS)\s'
    select: item.text
    expect: result.count > 0
    fail_action: escalate
    reason: Install dns-root-data, or run unbound-anchor.

steps:
  - name: write_anchor
    type: file
    operation: write
    path: ${params.anchor}
    content: ${checks.packaged_keys.items.join('\n') + '\n'}
  - { name: restart, type: service, operation: restart, timeout: 60s }

verification:
  - use: service_is_healthy
  - name: name_resolves
    type: command
    when: params.probe_name != 'none'
    argv: [timeout, "4", getent, -s, "hosts:dns", hosts, "${params.probe_name}"]
    retries: 10
    hold: 2s
    fail_action: escalate
    reason: Unbound runs with the new anchor, and could not start again with the empty one.
