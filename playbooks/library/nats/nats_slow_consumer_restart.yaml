metadata:
  name: nats_slow_consumer_restart
  version: "1.1.0"
  description: >
    NATS has a slow consumer: "Slow Consumer Detected" with WriteDeadline exceeded or MaxPending
    is logged, slow_consumers in varz rises, messages to a subscriber are dropped since it hangs
    and does not read its connection. Restarts the configured consumer by its unit or command
    and checks that no further one is detected. The server itself is not touched.
  tags: [nats, consumer, subscriber, slow]
  impact: routine
  idempotent: true
  services: [nats]
  not_when:
    - maximum connections exceeded
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: gnatsd_varz_slow_consumers, direction: above }
      - { metric: nats_varz_slow_consumers, direction: above }
    logs:
      - "slow consumer"
      - "writedeadline of .* exceeded"
      - "maxpending of .* exceeded"
  max_route: execute
  scope: service
  max_duration: 5m
  proof: proven
  references:
    - https://docs.nats.io/running-a-nats-service/nats_admin/slow_consumers

parameters:
  monitoring_url:
    type: text
    description: The server's monitoring endpoint.
    from: service.monitoring_url
    default: http://127.0.0.1:8222
    pattern: "https?://[A-Za-z0-9.:_-]+"

  subject:
    type: text
    description: The subject that the consumer subscribes to, where it is known.
    from: service.subject
    default: ""
    pattern: "[A-Za-z0-9._*>-]*"

diagnose:
  - name: it_has_detected_slow_consumers
    measures: true
    type: http_check
    when: "!has(service.monitoring_url) || (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(nats)') || service.?port.orValue(0) == 4222"
    url: ${params.monitoring_url}/varz
    expect: "result.body.matches('\"slow_consumers\": *[1-9]')"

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
    condition: "incident.severity in ['warning', 'critical']"
  - name: there_is_a_way_to_restart_it
    type: condition
    condition: has(service.consumer_unit) || has(service.consumer_restart_command)
    fail_action: escalate
    reason: Configure `consumer_unit` or `consumer_restart_command` of this service.
  - name: the_server_answers
    type: http_check
    url: ${params.monitoring_url}/varz
    expect: "result.body.matches('\"slow_consumers\": *[1-9]')"
    timeout_seconds: 5
    reason: Without a slow consumer nothing is to be restarted.

  - name: nobody_subscribes
    type: http_check
    when: params.subject != ''
    url: ${params.monitoring_url}/connz?subs=1&limit=1024
    expect: "!result.body.contains('\"' + params.subject + '\"')"
    timeout_seconds: 5
    reason: The counter of slow consumers never falls; one that has come back is not restarted.
  - name: a_restart_loses_nothing
    type: systemd_unit
    when: has(service.consumer_unit)
    unit: ${service.consumer_unit}
    operation: may_restart
    timeout_seconds: 15
    fail_action: escalate
    reason: What it holds in a deleted file would be gone, a copy of its files torn, or it waits for the lock of another.

steps:
  - name: restart_the_consumer
    type: systemd_unit
    when: has(service.consumer_unit)
    unit: ${service.consumer_unit}
    operation: restart
    expect_state: active
    timeout: 100s
    fail_action: escalate
  - name: restart_the_consumer_by_command
    type: command
    when: "!has(service.consumer_unit)"
    argv: ["${service.consumer_restart_command}"]
    timeout: 100s
    fail_action: escalate

verification:
  - name: the_consumer_stays_up
    type: systemd_unit
    when: has(service.consumer_unit)
    unit: ${service.consumer_unit}
    expect_state: active
    retries: 10
    retry_delay: 1s
    hold: 2s
  - name: no_further_one_is_detected
    type: log_check
    when: has(service.log_path)
    path: ${service.log_path}
    pattern: "Slow Consumer Detected"
    max_count: 0
  - name: it_subscribes_again
    type: http_check
    when: params.subject != ''
    url: ${params.monitoring_url}/connz?subs=1&limit=1024
    expect: "result.body.contains('\"' + params.subject + '\"')"
    timeout_seconds: 5
    retries: 15
    retry_delay: 1s
    hold: 2s
  - name: the_server_is_well
    type: http_check
    url: ${params.monitoring_url}/healthz
    timeout_seconds: 5

no_rollback_reason: A consumer that hangs has nothing to go back to.
