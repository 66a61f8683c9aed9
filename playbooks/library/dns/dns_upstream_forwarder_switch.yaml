metadata:
  name: dns_upstream_forwarder_switch
  version: "2.0.0"
  summary: Point unbound at the spare forwarders until its next reload.
  description: >
    The name server that the local resolver forwards to does not answer: lookups end in SERVFAIL, "Temporary failure in
    name resolution" or time out while unbound itself runs and reacts to its control tool. Points unbound's forwarding
    at the configured spare name servers until its next reload, and drops the failures it remembers; points it back if
    that does not help.
  tags: [dns, forwarder, upstream, servfail, timeout, unbound]
  impact: change
  idempotent: true
  proof: proven
  services: [unbound]
  not_when: [resolver itself refuses connections, dnssec validation failure]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: "unbound_answer_rcodes_total", direction: above }
      - { metric: "probe_dns_*", direction: below }
    logs:
      - "(unbound.* SERVFAIL|SERVFAIL <|forward servers failed)"
      - "temporary failure in name resolution"
      - "(forwarder|upstream|name server) .*(does not answer|timed out|no answer|unreachable)"
      - "(exceeded the maximum nameserver|all servers for this domain failed)"
  max_route: execute
  scope: service
  max_duration: 2m
  references:
    - https://unbound.docs.nlnetlabs.nl/en/latest/manpages/unbound-control.html

parameters:
  zone:
    type: text
    description: The forwarded zone.
    from: service.dns_forward_zone
    default: "."
    pattern: "[A-Za-z0-9_.-]+"
  forwarders:
    type: text_list
    description: The addresses of the usual forwarders.
    from: service.dns_forwarders
    default: [none]
    pattern: "none|[0-9A-Fa-f.:]+"
  spare_forwarders:
    type: text_list
    description: The addresses of the forwarders to use instead.
    from: service.dns_spare_forwarders
    default: [none]
    pattern: "none|[0-9A-Fa-f.:]+"
  probe_name:
    type: text
    description: A name that must resolve.
    from: service.dns_probe_name
    default: none
    pattern: "[A-Za-z0-9_.-]+"

diagnose:
  - { name: unbound_responds, type: command, argv: [unbound-control, status], timeout: 3s, weight: weak }
  - name: uses_usual_forwarders
    type: command
    argv: [unbound-control, list_forwards]
    expect: params.forwarders[0] != 'none' && result.stdout.contains(params.forwarders[0])
    timeout: 3s
  - name: lookup_fails
    type: command
    when: params.probe_name != 'none'
    argv: [timeout, "1.5", getent, hosts, "${params.probe_name}"]
    expect_exit: [2, 124]
    timeout: 3500ms
    measures: true

pre_execution_checks:
  - use: severity_warrants_action
  - name: has_spare_forwarders
    type: condition
    condition: params.spare_forwarders[0] != 'none' && params.forwarders[0] != 'none'
    fail_action: escalate
    reason: Configure the service's `dns_forwarders` and `dns_spare_forwarders`.
  - name: still_uses_usual_forwarders
    type: command
    argv: [unbound-control, list_forwards]
    expect: result.stdout.contains(params.forwarders[0])
    timeout: 5s
    fail_action: escalate
    reason: Unbound is down, or already uses other forwarders.
  - name: lookup_still_fails
    type: command
    when: params.probe_name != 'none'
    argv: [timeout, "4", getent, hosts, "${params.probe_name}"]
    expect_exit: [2, 124]

steps:
  - name: switch_forwarders
    type: command
    argv: [unbound-control, forward_add, "${params.zone}", "${params.spare_forwarders}"]
    expect: result.stdout.startsWith('ok')
  # The flushes only speed up recovery, so they may fail.
  - { name: drop_pending_queries, type: command, argv: [unbound-control, flush_requestlist], fail_action: warn }
  - { name: flush_server_cache, type: command, argv: [unbound-control, flush_infra, all], fail_action: warn }
  - name: flush_cached_failure
    type: command
    when: params.probe_name != 'none'
    argv: [unbound-control, flush, "${params.probe_name}"]
    fail_action: warn

verification:
  - name: name_resolves
    type: command
    when: params.probe_name != 'none'
    argv: [timeout, "4", getent, hosts, "${params.probe_name}"]
    retries: 12
    hold: 2s
  - name: uses_spare_forwarders
    type: command
    argv: [unbound-control, list_forwards]
    expect: result.stdout.contains(params.spare_forwarders[0])

rollback:
  - name: restore_forwarders
    type: command
    argv: [unbound-control, forward_add, "${params.zone}", "${params.forwarders}"]
    undoes: switch_forwarders
