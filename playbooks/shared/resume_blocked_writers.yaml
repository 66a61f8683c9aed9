summary: After space was freed, read RabbitMQ's disk alarm and make Redis retry a failed snapshot.
steps:
  - { name: erlang_nodes, type: process, match: { name: beam.smp }, fail_action: warn }
  - name: rabbitmq_alarms
    type: command
    when: steps.?erlang_nodes.?count.orValue(0) > 0
    argv: [rabbitmq-diagnostics, -q, check_local_alarms]
    expect_exit: [0, 69]
    timeout: 20s
    fail_action: warn
    reason: The process may be another Erlang program, or run in a container.
  - name: retry_redis_snapshot
    type: command
    when: incident.events.exists(e, e.kind == 'snapshot_failed')
    argv: [timeout, "3", redis-cli,
      "${has(service.redis_connect) ? service.redis_connect : ['-p', string(service.?port.orValue(6379))]}",
      --raw, BGSAVE]
    timeout: 5s
    fail_action: warn
    reason: Redis refuses writes until a snapshot succeeds, and may not retry for an hour.
