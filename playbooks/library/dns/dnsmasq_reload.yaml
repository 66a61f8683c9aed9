metadata:
  name: dnsmasq_reload
  version: "1.2.0"
  description: >
    dnsmasq answers, and with an old address: what it tells for a name is stale, is not what /etc/hosts
    or the zone says by now, "expected 10.0.0.6 but got 10.0.0.5", because it read its hosts files as it
    started and keeps other answers in its cache. Has dnsmasq forget its cache and read its hosts files
    again, without an interruption, and checks that the answer is right.
  tags: [dns, dnsmasq, stale, hosts, cache, reload]
  impact: routine
  idempotent: true
  proof: proven
  services: [dnsmasq]
  not_when:
    - dnsmasq refuses connections
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
    logs:
      - "(stale|cached|old|outdated|wrong) .*(answer|address|record|entry|cache)"
      - "expected .*but got"
  max_route: execute
  scope: service
  max_duration: 2m
  references:
    - https://thekelleys.org.uk/dnsmasq/docs/dnsmasq-man.html

parameters:
  check:
    type: text
    description: The check that tells whether its answers are right, the one that alarmed unless it is given.
    from: incident.events.filter(e, e.message.startsWith('check '))[0].origin
    default: none
    pattern: "[A-Za-z0-9_.:/-]+"

diagnose:
  - name: no_other_resolver_was_asked
    type: condition
    when: >-
      (service.?software.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)(unbound|named|bind9|kresd|pdns)')
    condition: (service.?software.orValue('') + ' ' + service.?unit.orValue('')).contains('dnsmasq')
    reason: That has a cache of its own, whoever is above it.
  - name: it_is_at_work
    type: process
    match: { name: dnsmasq }
    operation: count
    expect: result.count > 0
  - name: it_answers_with_something_else
    type: condition
    condition: >-
      incident.events.exists(e, e.message.matches('(?i)(stale|cached|outdated|expected .*(but
      )?(got|received)|(old|wrong) (answer|address|record|entry))'))
    reason: One that does not answer at all has to be restarted.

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
  - name: it_runs
    type: process
    match: { name: dnsmasq }
    operation: count
    expect: result.count > 0
    fail_action: escalate
  - name: it_can_be_verified
    type: condition
    condition: params.check != 'none'
    fail_action: escalate
    reason: Only a check of its answers tells whether they are right.

steps:
  - name: read_its_files_again
    type: process
    match: { name: dnsmasq }
    operation: signal
    signal: HUP
    grace: 0s
    fail_action: escalate

verification:
  - name: it_still_runs
    type: process
    match: { name: dnsmasq }
    operation: count
    expect: result.count > 0
    hold: 2s
  - name: its_answers_are_right
    type: metric_check
    series: check.state{check="${params.check}"}
    condition: value == 0.0
    max_age: 1m
    retries: 40
    retry_delay: 1s

no_rollback_reason: Its files and the zones say what is right; what it had in its cache is asked for anew.
