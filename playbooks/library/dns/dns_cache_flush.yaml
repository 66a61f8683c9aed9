metadata:
  name: dns_cache_flush
  version: "1.3.0"
  description: >
    The local resolver gives stale answers from its cache: a name answers NXDOMAIN, "Name or service
    not known" or an old address although the zone has the right record again, because a wrong or
    negative answer was cached and its TTL is long; bogus DNSSEC answers are kept after the zone was
    repaired. Flushes the zone, negative and bogus entries of unbound's cache; the rest is kept.
  tags: [dns, cache, stale, negative, nxdomain, unbound, flush]
  impact: routine
  remedy: partial_restart
  idempotent: true
  proof: proven
  services: [unbound]
  not_when:
    - resolver refuses connections
    - authoritative server answers NXDOMAIN too
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: log.errors, direction: above }
      - { metric: "unbound_answer_rcodes_total", direction: above }
    logs:
      - "(stale|cached|negative) .*(answer|record|entry|cache)"
      - "(NXDOMAIN .*cache|unbound.* NXDOMAIN)"
      - "validation failure"
      - "(dns|name server|resolver|resolve).*expected .*(got|received)"
  max_route: execute
  scope: service
  max_duration: 2m
  references:
    - https://unbound.docs.nlnetlabs.nl/en/latest/manpages/unbound-control.html

parameters:
  zone:
    type: text
    description: The zone whose cached answers are dropped; all of them where a check got another answer than it
      expects, and no zone is configured.
    from: >-
      has(service.dns_zone) ? service.dns_zone : incident.?labels.?check.orValue('') != '' && incident.events.exists(e,
      e.message.matches("(?i)expected .*(got|received)[^0-9a-f\\n]{1,3}[0-9a-f]{1,4}[.:][0-9a-f.:]+")) ? '.' : 'none'
    default: none
    pattern: "[A-Za-z0-9_.-]+"
  probe_name:
    type: text
    description: A name of that zone that has to resolve.
    from: service.dns_probe_name
    default: none
    pattern: "[A-Za-z0-9_.-]+"
  check:
    type: text
    description: The check that knows the right answer.
    from: incident.labels.check
    default: none
    pattern: "[A-Za-z0-9_ .:@/-]+"

diagnose:
  - name: it_reacts_and_tells_something_else
    measures: true
    type: command
    when: params.zone == '.'
    argv: [timeout, "1.5", unbound-control, dump_infra]
    expect: "!result.stdout.matches(' t(A|AAAA|other) ([2-9]|[1-9][0-9]+) ')"
    reason: While a name server above it is away, many a host lives on what is in the cache.
  - name: probe_the_resolver_reacts
    type: command
    weight: weak
    argv: [unbound-control, status]
    timeout: 3s
  - name: the_name_is_not_found
    type: command
    when: params.probe_name != 'none'
    argv: [timeout, "1.5", getent, -s, "hosts:dns", hosts, "${params.probe_name}"]
    expect_exit: 2
    timeout: 3500ms
    weight: decisive
  - name: a_check_got_another_answer
    type: condition
    when: >-
      incident.events.exists(e, e.message.matches('(?i)^check [a-z0-9_.-]+ fails: .*(expected .*(got|received)|(old|stale|wrong) (answer|address|record))'))
    condition: (service.?software.orValue('') + ' ' + service.?unit.orValue('')).contains('unbound')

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
  - name: zone_is_known
    type: condition
    condition: params.zone != 'none'
    fail_action: escalate
    reason: Configure `dns_zone` and `dns_probe_name` of this service.
  - name: the_resolver_reacts
    type: command
    argv: [unbound-control, status]
    timeout_seconds: 5
    fail_action: escalate
    reason: A resolver that is down needs to be restarted.
  - name: the_servers_above_it_answer
    type: command
    when: params.zone == '.'
    argv: [timeout, "4", unbound-control, dump_infra]
    expect: "!result.stdout.matches(' t(A|AAAA|other) ([2-9]|[1-9][0-9]+) ')"
    timeout_seconds: 5
    fail_action: escalate
    reason: While one of them is away, many a host lives on what is in the cache.

steps:
  - name: flush_the_zone
    type: command
    argv: [unbound-control, flush_zone, "${params.zone}"]
    expect: result.stdout.startsWith('ok')
    timeout_seconds: 30
    fail_action: escalate
  - name: flush_negative_answers
    type: command
    argv: [unbound-control, flush_negative]
    timeout_seconds: 30
    fail_action: warn
  - name: flush_bogus_answers
    type: command
    argv: [unbound-control, flush_bogus]
    timeout_seconds: 30
    fail_action: warn

verification:
  - name: the_name_resolves
    type: command
    when: params.probe_name != 'none'
    argv: [timeout, "4", getent, -s, "hosts:dns", hosts, "${params.probe_name}"]
    timeout_seconds: 6
    retries: 5
    retry_delay: 1s
    hold: 2s
  - name: its_answers_are_right
    type: metric_check
    when: params.zone == '.'
    series: check.state{check="${params.check}"}
    condition: value == 0.0
    max_age: 1m
    retries: 40
    retry_delay: 1s
  - name: the_resolver_still_reacts
    type: command
    argv: [unbound-control, status]
    timeout_seconds: 5

no_rollback_reason: What was flushed is asked for anew when it is needed.
