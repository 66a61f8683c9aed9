summary: Verify that RabbitMQ and Redis accept writes again, if `resume_blocked_writers` found them blocked.
steps:
  - name: rabbitmq_alarm_is_cleared
    type: command
    when: >-
      (steps.?rabbitmq_alarms.?stdout.orValue('') + steps.?rabbitmq_alarms.?stderr.orValue(''))
      .contains('disk space alarm')
    argv: [rabbitmq-diagnostics, -q, check_local_alarms]
    expect_exit: [0, 69]
    expect: "!(result.stdout + result.stderr).contains('disk space alarm')"
    timeout: 20s
    retries: 15
    reason: Its own limit may require more free space.
  - name: redis_snapshot_succeeded
    type: command
    when: steps.?retry_redis_snapshot.?stdout.orValue('').matches('(?i)background sav')
    argv: [timeout, "3", redis-cli,
      "${has(service.redis_connect) ? service.redis_connect : ['-p', string(service.?port.orValue(6379))]}",
      --raw, INFO, persistence]
    expect: result.stdout.contains('rdb_last_bgsave_status:ok')
    timeout: 5s
    retries: 60
