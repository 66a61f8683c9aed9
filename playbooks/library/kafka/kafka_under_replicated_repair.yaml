metadata:
  name: kafka_under_replicated_repair
  version: "2.0.0"
  summary: Restart a Kafka broker whose replicas do not catch up.
  description: >
    Kafka partitions stay under-replicated although all brokers run: UnderReplicatedPartitions is above zero,
    "Shrinking ISR", a replica fetcher of this broker died or hangs and its replicas do not catch up. Restarts this
    broker alone, only while no partition is below its minimum of in-sync replicas or without a leader, and waits
    until every replica is in sync again.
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
    description: The host and port of a broker.
    from: service.bootstrap_servers
    default: 127.0.0.1:9092
    pattern: "[A-Za-z0-9.,:_-]+"

diagnose:
  - name: partitions_are_under_replicated
    type: command
    argv: ["${service.?kafka_bin.orValue('/opt/kafka/bin')}/kafka-topics.sh",
      --bootstrap-server, "${params.bootstrap}", --describe, --under-replicated-partitions]
    expect: result.stdout.contains('Partition')
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: can_restart
    type: condition
    condition: has(service.unit) || has(service.restart_command)
    fail_action: escalate
    reason: Configure the service's `unit` or `restart_command`.
  - name: partitions_are_still_under_replicated
    type: command
    argv: ["${service.?kafka_bin.orValue('/opt/kafka/bin')}/kafka-topics.sh",
      --bootstrap-server, "${params.bootstrap}", --describe, --under-replicated-partitions]
    expect: result.stdout.contains('Partition')
    timeout: 60s
  - use: kafka_has_no_partitions
    name: none_is_at_minimum
    with: { bootstrap: "${params.bootstrap}", filter: --at-min-isr-partitions }
    reason: With one in-sync replica fewer, such a partition would reject writes.
  - use: kafka_has_no_partitions
    name: none_is_below_minimum
    with: { bootstrap: "${params.bootstrap}", filter: --under-min-isr-partitions }
  - use: kafka_has_no_partitions
    name: none_lacks_a_leader
    with: { bootstrap: "${params.bootstrap}", filter: --unavailable-partitions }

steps:
  - { name: restart, type: service, operation: restart, timeout: 5m }

verification:
  - use: kafka_has_no_partitions
    name: all_replicas_are_in_sync
    with: { bootstrap: "${params.bootstrap}", filter: --under-replicated-partitions }
    retries: 60
    retry_delay: 20s
    hold: 30s

no_rollback_reason: A restart cannot be undone.
