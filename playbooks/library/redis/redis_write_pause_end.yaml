metadata:
  name: redis_write_pause_end
  version: "1.0.1"
  description: >
    Redis takes no writes and refuses none: reads and PING are answered at once, while every SET hangs until its
    client times out, "redis: timed out" is logged, sessions and orders can't be stored. Its writes are paused by
    CLIENT PAUSE, as a script that switches over to another server does first, and leaves behind if it dies. Asks
    whether the switch-over is over, and lets the writes go on.
  tags: [redis, pause, write, timeout, failover]
  impact: change
  idempotent: true
  services: [redis, valkey]
  not_when:
    - Redis is loading the dataset in memory
    - connection refused
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "redis.*(timed out|timeout|no answer)"
      - "(timed out|timeout|no answer).*redis"
  max_route: ask
  scope: service
  max_duration: 3m
  references:
    - https://redis.io/docs/latest/commands/client-pause/
    - https://redis.io/docs/latest/commands/client-unpause/

parameters:
  connect:
    type: text_list
    description: How redis-cli reaches the server.
    from: "has(service.redis_connect) ? service.redis_connect : ['-h', service.?host.orValue('127.0.0.1'), '-p', string(service.port)]"
    default: ["-h", "127.0.0.1", "-p", "6379"]

diagnose:
  - name: it_answers_and_only_writes_hang
    type: command
    when: "!has(service.port) || (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(redis|valkey)') || service.?port.orValue(0) == 6379 || has(service.redis_connect)"
    argv: [timeout, "1", redis-cli, "${params.connect}", --raw]
    stdin: "PING\nPERSIST hale:there-is-no-such-key\n"
    expect_exit: [0, 1, 124]
    expect: result.exit == 124 && result.stdout.trim() == 'PONG'
    timeout_seconds: 2
    reason: A write that changes nothing waits all the same where writes are paused.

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
  - name: only_writes_hang_and_still_do
    type: command
    argv: [timeout, "5", redis-cli, "${params.connect}", --raw]
    stdin: "PING\nPERSIST hale:there-is-no-such-key\n"
    expect_exit: [0, 1, 124]
    expect: result.exit == 124 && result.stdout.trim() == 'PONG'
    timeout_seconds: 10
    reason: A switch-over that works pauses them for some seconds.
  - name: it_is_no_replica_and_has_none
    type: command
    argv: [timeout, "5", redis-cli, "${params.connect}", --raw, INFO, replication]
    expect: result.stdout.contains('role:master') && result.stdout.contains('connected_slaves:0') && !result.stdout.matches('master_failover_state:(waiting|failover)')
    timeout_seconds: 10
    fail_action: escalate
    reason: Where another server follows it, that one may be about to take over.

steps:
  - name: let_writes_go_on
    reverses: writes were paused
    type: command
    argv: [timeout, "5", redis-cli, "${params.connect}", --raw, CLIENT, UNPAUSE]
    expect: result.stdout.contains('OK')
    timeout_seconds: 10
    fail_action: escalate

verification:
  - name: writes_are_answered
    type: command
    argv: [timeout, "2", redis-cli, "${params.connect}", --raw]
    stdin: "PING\nPERSIST hale:there-is-no-such-key\n"
    expect: result.stdout.matches('PONG\\s+0')
    timeout_seconds: 5
    retries: 5
    retry_delay: 500ms
    hold: 3s

no_rollback_reason: Writes that were answered can't be taken back; `CLIENT PAUSE` would hold the next ones again.
