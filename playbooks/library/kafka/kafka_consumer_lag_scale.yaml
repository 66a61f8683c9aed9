metadata:
  name: kafka_consumer_lag_scale
  version: "1.0.0"
  description: >
    A Kafka consumer group lags behind: kafka_consumergroup_lag rises without end although its
    consumers are assigned and reading, records arrive faster than they are processed, end-to-
    end latency grows. Starts more consumers of the group with the configured command, at most
    as many as are allowed, and watches that the group stays stable. Offsets are not moved and
    no record is skipped.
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
  max_duration: 5m
  references:
    - https://kafka.apache.org/documentation/#basic_ops_consumer_lag

parameters:
  bootstrap:
    type: text
    description: A broker that answers, as host:port.
    from: service.bootstrap_servers
    default: 127.0.0.1:9092
    pattern: "[A-Za-z0-9.,:_-]+"
  group:
    type: text
    description: The consumer group.
    from: service.consumer_group
    pattern: "[A-Za-z0-9._-]+"
  consumers:
    type: integer
    description: How many consumers there shall be; more than partitions do nothing.
    from: service.max_consumers
    default: 4
    min: 1
    max: 64

diagnose:
  - name: the_group_is_being_read
    type: command
    argv: ["${service.?kafka_bin.orValue('/opt/kafka/bin')}/kafka-consumer-groups.sh", --bootstrap-server, "${params.bootstrap}", --describe, --group, "${params.group}", --state]
    expect: result.stdout.contains('Stable')
    timeout: 3500ms
    weight: weak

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
  - name: there_is_a_way_to_scale
    type: condition
    condition: has(service.scale_command)
    fail_action: escalate
    reason: Configure `scale_command` of this service; the number of consumers is appended to it.
  - name: the_group_is_stable
    type: command
    argv: ["${service.?kafka_bin.orValue('/opt/kafka/bin')}/kafka-consumer-groups.sh", --bootstrap-server, "${params.bootstrap}", --describe, --group, "${params.group}", --state]
    expect: result.stdout.contains('Stable')
    timeout_seconds: 60
    fail_action: escalate
    reason: A group that is empty or always rebalancing does not get faster by more members.

steps:
  - name: start_more_consumers
    type: command
    argv: ["${service.scale_command}", "${params.consumers}"]
    timeout: 2m
    fail_action: escalate

verification:
  - name: the_group_is_stable_again
    type: command
    argv: ["${service.?kafka_bin.orValue('/opt/kafka/bin')}/kafka-consumer-groups.sh", --bootstrap-server, "${params.bootstrap}", --describe, --group, "${params.group}", --state]
    expect: result.stdout.contains('Stable')
    timeout_seconds: 60
    retries: 12
    retry_delay: 5s
    hold: 15s

no_rollback_reason: More consumers do no harm; the owners take them away when the lag is gone.
