metadata:
  name: redis_slow_script_kill
  version: "1.2.0"
  description: >
    Redis blocks because of a Lua script or function that does not end: every command gets "BUSY
    Redis is busy running a script. You can only call SCRIPT KILL", "Slow script detected: still in
    execution" is logged, clients time out and the CPU is at 100 percent. Kills the script, which
    Redis only allows while it has written nothing, and checks that commands are served again. One
    that has written is left to a person.
  tags: [redis, lua, script, blocked, busy]
  impact: change
  idempotent: true
  services: [redis, valkey]
  aliases: [keydb, dragonfly]
  not_when:
    - Redis is loading the dataset in memory
  signature:
    series:
      - { metric: redis.up, direction: below }
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: redis_up, direction: below }
    logs:
      - "slow script detected"
      - "redis is busy running a script"
      - "still in execution after [0-9<*>]+ milliseconds"
  max_route: execute
  scope: service
  max_duration: 3m
  proof: proven
  references:
    - https://redis.io/docs/latest/commands/script-kill/
    - https://redis.io/docs/latest/commands/function-kill/

parameters:
  connect:
    type: text_list
    description: How redis-cli reaches the server.
    from: "has(service.redis_connect) ? service.redis_connect : ['-h', service.?host.orValue('127.0.0.1'), '-p', string(service.port)]"
    default: ["-h", "127.0.0.1", "-p", "6379"]

diagnose:
  - name: it_is_busy_with_a_script
    measures: true
    recheck: true
    type: command
    when: "!has(service.port) || (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(redis|valkey|keydb|dragonfly)') || service.?port.orValue(0) == 6379 || has(service.redis_connect)"
    argv: [timeout, "2", redis-cli, "${params.connect}", --raw, PING]
    expect_exit: [0, 1, 124]
    expect: result.stdout.contains('BUSY')
    timeout_seconds: 3
    weight: decisive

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
  - name: it_is_busy_now
    type: command
    argv: [timeout, "3", redis-cli, "${params.connect}", --raw, PING]
    expect: result.stdout.contains('BUSY')
    timeout_seconds: 5
    reason: A script that has ended needs nothing.

steps:
  - name: kill_the_script
    type: command
    argv: [timeout, "5", redis-cli, "${params.connect}", --raw, SCRIPT, KILL]
    expect: "result.stdout.matches('OK|NOTBUSY|FUNCTION KILL')"
    timeout_seconds: 10
    fail_action: escalate
    reason: UNKILLABLE means that it has written; only a shutdown without saving would end it, and
      that is for a person.
  - name: kill_the_function
    type: command
    when: steps.kill_the_script.stdout.contains('FUNCTION KILL')
    argv: [timeout, "5", redis-cli, "${params.connect}", --raw, FUNCTION, KILL]
    expect: "result.stdout.matches('OK|NOTBUSY')"
    timeout_seconds: 10
    fail_action: escalate

verification:
  - name: commands_are_served
    type: command
    argv: [timeout, "2", redis-cli, "${params.connect}", --raw, PING]
    expect: result.stdout.contains('PONG')
    timeout_seconds: 5
    retries: 5
    retry_delay: 500ms
    hold: 3s
    reason: A client that sends the script again is seen, since it would block within these seconds.

no_rollback_reason: A script that has written nothing leaves nothing behind; its client may send it
  again.
