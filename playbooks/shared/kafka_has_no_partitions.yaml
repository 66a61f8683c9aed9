summary: No Kafka partition is in a given state.
parameters:
  bootstrap: { type: text, description: The host and port of a broker. }
  filter: { type: text, description: The option of kafka-topics.sh that selects the partitions. }
steps:
  - name: kafka_has_no_partitions
    type: command
    argv: ["${service.?kafka_bin.orValue('/opt/kafka/bin')}/kafka-topics.sh",
      --bootstrap-server, "${with.bootstrap}", --describe, "${with.filter}"]
    expect: result.stdout == ''
    timeout: 60s
    fail_action: escalate
