metadata:
  name: dns_upstream_forwarder_switch
  version: "1.0.2"
  description: >
    The name server that the local resolver forwards to does not answer: lookups end in SERVFAIL,
    "Temporary failure in name resolution" or time out while unbound itself runs and reacts to its
    control tool. Points unbound's forwarding at the configured spare name servers until its next
    reload, and drops the failures it remembers; points it back if that does not help.
  tags: [dns, forwarder, upstream, servfail, timeout, unbound]
  impact: change
  idempotent: true
  proof: proven
  services: [unbound]
  not_when:
    - resolver itself refuses connections
    - dnssec validation failure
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
    description: The zone that is forwarded.
    from: service.dns_forward_zone
    default: "."
    pattern: "[A-Za-z0-9_.-]+"
  forwarders:
    type: text_list
    description: The usual name servers by address.
    from: service.dns_forwarders
    default: [none]
    pattern: "none|[0-9A-Fa-f.:]+"
  spare_forwarders:
    type: text_list
    description: Name servers that may be used instead, by address.
    from: service.dns_spare_forwarders
    default: [none]
    pattern: "none|[0-9A-Fa-f.:]+"
  probe_name:
    type: text
    description: A name that has to resolve.
    from: service.dns_probe_name
    default: none
    pattern: "[A-Za-z0-9_.-]+"

diagnose:
  - name: probe_the_resolver_reacts
    type: command
    weight: weak
    argv: [unbound-control, status]
    timeout: 3s
  - name: probe_it_forwards_to_the_usual_servers
    type: command
    argv: [unbound-control, list_forwards]
    expect: params.forwarders[0] != 'none' && result.stdout.contains(params.forwarders[0])
    timeout: 3s
  - name: the_name_can_not_be_asked_for
    measures: true
    type: command
    when: params.probe_name != 'none'
    argv: [timeout, "1.5", getent, hosts, "${params.probe_name}"]
    expect_exit: [2, 124]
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
  - name: there_are_spare_servers
    type: condition
    condition: params.spare_forwarders[0] != 'none' && params.forwarders[0] != 'none'
    fail_action: escalate
    reason: Configure `dns_forwarders` and `dns_spare_forwarders` of this service.
  - name: the_resolver_reacts
    type: command
    argv: [unbound-control, status]
    timeout_seconds: 5
    fail_action: escalate
    reason: A resolver that is down needs to be restarted.
  - name: it_forwards_to_the_usual_servers
    type: command
    argv: [unbound-control, list_forwards]
    expect: result.stdout.contains(params.forwarders[0])
    timeout_seconds: 5
    fail_action: escalate
    reason: If the spare ones are in use already, they do not help either.
  - name: the_name_still_does_not_resolve
    type: command
    when: params.probe_name != 'none'
    argv: [timeout, "4", getent, hosts, "${params.probe_name}"]
    expect_exit: [2, 124]
    timeout_seconds: 10
    reason: If it resolves again, the name server is back.

steps:
  - name: switch_to_the_spare_servers
    type: command
    argv: [unbound-control, forward_add, "${params.zone}", "${params.spare_forwarders}"]
    expect: result.stdout.startsWith('ok')
    timeout_seconds: 10
  - name: give_up_what_waits_for_the_old_ones
    type: command
    argv: [unbound-control, flush_requestlist]
    timeout_seconds: 10
    fail_action: warn
    reason: A lookup under way goes on with the servers it began with, and new ones for the name join it.
  - name: forget_dead_servers
    type: command
    argv: [unbound-control, flush_infra, all]
    timeout_seconds: 30
    fail_action: warn
  - name: forget_that_it_failed
    type: command
    when: params.probe_name != 'none'
    argv: [unbound-control, flush, "${params.probe_name}"]
    timeout_seconds: 10
    fail_action: warn

verification:
  - name: the_name_resolves
    type: command
    when: params.probe_name != 'none'
    argv: [timeout, "4", getent, hosts, "${params.probe_name}"]
    timeout_seconds: 6
    retries: 12
    retry_delay: 1s
    hold: 2s
    reason: Other failures are remembered for five seconds.
  - name: the_spare_servers_are_in_use
    type: command
    argv: [unbound-control, list_forwards]
    expect: result.stdout.contains(params.spare_forwarders[0])
    timeout_seconds: 5

rollback:
  - name: switch_back
    type: command
    argv: [unbound-control, forward_add, "${params.zone}", "${params.forwarders}"]
    undoes: switch_to_the_spare_servers
    timeout_seconds: 10
