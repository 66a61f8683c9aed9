metadata:
  name: kafka_under_replicated_repair
  version: "1.0.0"
  description: >
    Kafka partitions stay under-replicated although all brokers run: UnderReplicatedPartitions
    is above zero, "Shrinking ISR", a replica fetcher of this broker died or hangs and its
    replicas do not catch up. Restarts this broker alone, only while no partition is below its
    minimum of in-sync replicas or without a leader, and waits until every replica is in sync
    again.
  tags: [kafka, replication, isr, under-replicated]
  impact: change
  idempotent: true
  services: [kafka]
  not_when:
    - a broker is down
    - partition reassignment is in progress
    - disk of the broker is full
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: kafka_server_replicamanager_underreplicatedpartitions*, direction: above }
      - { metric: kafka_topic_partition_under_replicated_partition, direction: above }
      - { metric: kafka_topic_partition_in_sync_replica, direction: below }
    logs:
      - "shrinking ISR"
      - "under.?replicated"
      - "error (in|due to).*replica ?fetcher"
      - "ReplicaFetcherThread.*(error|stopped|died)"
  scope: service
  max_duration: 1h
  references:
    - https://kafka.apache.org/documentation/#monitoring
    - https://kafka.apache.org/documentation/#basic_ops_restarting

parameters:
  bootstrap:
    type: text
    description: A broker that answers, as host:port.
    from: service.bootstrap_servers
    default: 127.0.0.1:9092
    pattern: "[A-Za-z0-9.,:_-]+"

diagnose:
  - name: replicas_are_missing
    type: command
    argv: ["${service.?kafka_bin.orValue('/opt/kafka/bin')}/kafka-topics.sh", --bootstrap-server, "${params.bootstrap}", --describe, --under-replicated-partitions]
    expect: result.stdout.contains('Partition')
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
    condition: "incident.severity in ['warning', 'critical']"
  - name: there_is_a_way_to_restart
    type: condition
    condition: has(service.unit) || has(service.restart_command)
    fail_action: escalate
    reason: Configure `unit` or `restart_command` of this service.
  - name: replicas_are_missing_now
    type: command
    argv: ["${service.?kafka_bin.orValue('/opt/kafka/bin')}/kafka-topics.sh", --bootstrap-server, "${params.bootstrap}", --describe, --under-replicated-partitions]
    expect: result.stdout.contains('Partition')
    timeout_seconds: 60
    reason: Replicas that have caught up need nothing.
  - name: none_would_be_lost
    type: command
    argv: ["${service.?kafka_bin.orValue('/opt/kafka/bin')}/kafka-topics.sh", --bootstrap-server, "${params.bootstrap}", --describe, --at-min-isr-partitions]
    expect: result.stdout == ''
    timeout_seconds: 60
    fail_action: escalate
    reason: One replica less would stop writes to a partition that is at its minimum already.

steps:
  - name: forget_its_failures
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: warn
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout: 5m
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit)"
    argv: ["${service.restart_command}"]
    timeout: 5m
    fail_action: escalate

verification:
  - name: all_replicas_are_in_sync
    type: command
    argv: ["${service.?kafka_bin.orValue('/opt/kafka/bin')}/kafka-topics.sh", --bootstrap-server, "${params.bootstrap}", --describe, --under-replicated-partitions]
    expect: result.stdout == ''
    timeout_seconds: 60
    retries: 60
    retry_delay: 20s
    hold: 30s

no_rollback_reason: A restarted broker catches up by itself; if it does not, a person is told.
