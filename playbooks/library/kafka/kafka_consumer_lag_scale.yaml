metadata:
  name: kafka_consumer_lag_scale
  version: "2.0.0"
  summary: Start more consumers for a Kafka consumer group that lags.
  description: >
    A Kafka consumer group lags behind: kafka_consumergroup_lag rises without end although its consumers are assigned
    and reading, records arrive faster than they are processed, end-to- end latency grows. Starts more consumers of
    the group with the configured command, at most as many as are allowed, and watches that the group stays stable.
    Offsets are not moved and no record is skipped.
  tags: [kafka, consumer, lag, scale]
  impact: change
  idempotent: true
  services: [kafka]
  not_when:
    - consumer group has no active members
    - poison record fails again and again
    - broker is down
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: kafka_consumergroup_lag*, direction: above }
      - { metric: kafka_consumer_*lag*, direction: above }
      - { metric: kafka_burrow_partition_lag, direction: above }
    logs:
      - "consumer (group )?lag"
      - "lag .*(above|exceeds|over)"
  scope: service
  max_duration: 12m
  references:
    - https://kafka.apache.org/documentation/#basic_ops_consumer_lag

parameters:
  bootstrap:
    type: text
    description: The host and port of a broker.
    from: service.bootstrap_servers
    default: 127.0.0.1:9092
    pattern: "[A-Za-z0-9.,:_-]+"
  group: { type: text, from: service.consumer_group, pattern: "[A-Za-z0-9._-]+", description: The consumer group. }
  consumers:
    type: integer
    description: The number of consumers to run. Those beyond the number of partitions stay idle.
    from: service.max_consumers
    default: 4
    min: 1
    max: 64

diagnose:
  - name: group_is_stable
    type: command
    weight: weak
    argv: ["${service.?kafka_bin.orValue('/opt/kafka/bin')}/kafka-consumer-groups.sh",
      --bootstrap-server, "${params.bootstrap}", --describe, --group, "${params.group}", --state]
    expect: result.stdout.contains('Stable')
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: can_scale
    type: condition
    condition: has(service.scale_command)
    fail_action: escalate
    reason: Configure the service's `scale_command`. Hale appends the number of consumers to it.
  - name: group_is_still_stable
    type: command
    argv: ["${service.?kafka_bin.orValue('/opt/kafka/bin')}/kafka-consumer-groups.sh",
      --bootstrap-server, "${params.bootstrap}", --describe, --group, "${params.group}", --state]
    expect: result.stdout.contains('Stable')
    timeout: 60s
    fail_action: escalate
    reason: More members do not help a group that is empty or keeps rebalancing.

steps:
  - { name: scale_out, type: command, argv: ["${service.scale_command}", "${params.consumers}"], timeout: 2m }

verification:
  - name: group_has_rebalanced
    type: command
    argv: ["${service.?kafka_bin.orValue('/opt/kafka/bin')}/kafka-consumer-groups.sh",
      --bootstrap-server, "${params.bootstrap}", --describe, --group, "${params.group}", --state]
    expect: result.stdout.contains('Stable')
    timeout: 60s
    retries: 12
    retry_delay: 5s
    hold: 15s
  - use: anomaly_recedes
  - { use: check_passes, fail_action: escalate }

no_rollback_reason: Hale does not know the previous number of consumers. An operator scales the group in again.
