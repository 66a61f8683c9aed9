metadata:
  name: redis_write_pause_end
  version: "2.0.0"
  summary: End a CLIENT PAUSE that was left behind on Redis.
  description: >
    Redis takes no writes and refuses none: reads and PING are answered at once, while every SET hangs until its
    client times out, "redis: timed out" is logged, sessions and orders can't be stored. Its writes are paused by
    CLIENT PAUSE, as a script that switches over to another server does first, and leaves behind if it dies. Asks
    whether the switch-over is over, and lets the writes go on.
  tags: [redis, pause, write, timeout, failover]
  impact: change
  idempotent: true
  services: [redis, valkey]
  not_when: [Redis is loading the dataset in memory, connection refused]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs: ["redis.*(timed out|timeout|no answer)", "(timed out|timeout|no answer).*redis"]
  max_route: ask
  scope: service
  max_duration: 3m
  references:
    - https://redis.io/docs/latest/commands/client-pause/
    - https://redis.io/docs/latest/commands/client-unpause/

parameters:
  connect:
    type: text_list
    description: The options of redis-cli.
    from: >-
      has(service.redis_connect) ? service.redis_connect
      : ['-h', service.?host.orValue('127.0.0.1'), '-p', string(service.port)]
    default: [-h, 127.0.0.1, -p, "6379"]

target: { redis_connect: "${params.connect}" }
# Redis 7 does not report a pause. PERSIST of a missing key changes nothing, but waits like any write.
diagnose:
  - use: redis_is_ready
  - name: only_writes_hang
    type: command
    when: has(facts.redis) && facts.redis.state == 'ready'
    argv: [timeout, "1", redis-cli, "${params.connect}", --raw]
    stdin: "PING\nPERSIST hale:no-such-key\n"
    expect_exit: [0, 1, 124]
    expect: result.exit == 124 && result.stdout.trim() == 'PONG'

pre_execution_checks:
  - use: severity_warrants_action
  - name: writes_still_hang
    type: command
    argv: [timeout, "5", redis-cli, "${params.connect}", --raw]
    stdin: "PING\nPERSIST hale:no-such-key\n"
    expect_exit: 124
    expect: result.stdout.trim() == 'PONG'
    reason: A working switchover pauses writes for a few seconds.
  - name: takes_no_part_in_replication
    type: redis_command
    argv: [INFO, replication]
    expect: >-
      result.info.role == 'master' && result.info.connected_slaves == 0 &&
      result.info.?master_failover_state.orValue('no-failover') == 'no-failover'
    fail_action: escalate
    reason: A replica may be about to take over.

steps:
  - { name: end_pause, type: redis_command, reverses: writes were paused, writes: true, argv: [CLIENT, UNPAUSE] }

verification:
  - use: redis_accepts_writes

no_rollback_reason: The waiting writes are applied at once and cannot be taken back.
