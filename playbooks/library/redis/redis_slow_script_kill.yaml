metadata:
  name: redis_slow_script_kill
  version: "2.0.0"
  summary: Kill a Redis script or function that blocks the server and has not written.
  description: >
    Redis blocks because of a Lua script or function that does not end: every command gets "BUSY Redis is busy running
    a script. You can only call SCRIPT KILL", "Slow script detected: still in execution" is logged, clients time out
    and the CPU is at 100 percent. Kills the script, which Redis only allows while it has written nothing, and checks
    that commands are served again. One that has written is left to a person.
  tags: [redis, lua, script, blocked, busy]
  impact: change
  idempotent: true
  services: [redis, valkey]
  aliases: [keydb, dragonfly]
  not_when: [Redis is loading the dataset in memory]
  signature:
    series:
      - { metric: redis.up, direction: below }
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: redis_up, direction: below }
    logs: ["slow script detected", "redis is busy running a script", "still in execution after [0-9<*>]+ milliseconds"]
  max_route: execute
  scope: service
  max_duration: 3m
  proof: proven
  references:
    - https://redis.io/docs/latest/commands/script-kill/
    - https://redis.io/docs/latest/commands/function-kill/

parameters:
  connect: { type: text_list, from: service.redis_connect, default: [], description: The options of redis-cli. }

target: { redis_connect: "${params.connect}" }
diagnose:
  - name: is_busy_with_a_script
    type: condition
    measures: true
    recheck: true
    weight: decisive
    condition: has(facts.redis) && facts.redis.state == 'busy'

pre_execution_checks:
  - use: severity_warrants_action
  - { name: still_busy, type: condition, condition: "facts.redis.state == 'busy'" }

# Redis refuses to kill one that has written. Only a shutdown without saving ends it, which an operator must decide.
steps:
  - name: kill_script
    type: redis_command
    when: "!facts.redis.error.contains('FUNCTION KILL')"
    writes: true
    argv: [SCRIPT, KILL]
  - name: kill_function
    type: redis_command
    when: facts.redis.error.contains('FUNCTION KILL')
    writes: true
    argv: [FUNCTION, KILL]

verification:
  - name: serves_commands
    type: redis_command
    argv: [PING]
    timeout: 2s
    retries: 5
    retry_delay: 500ms
    hold: 3s
    reason: A client that sends the script again would block the server within this time.

no_rollback_reason: The script has written nothing. Its client has to send it again.
