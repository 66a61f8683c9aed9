metadata:
  name: redis_loading_wait
  version: "1.0.2"
  description: >
    Redis was restarted and is still reading its data set: "LOADING Redis is loading the dataset in
    memory", clients are refused until the RDB or AOF file is read, redis_loading_dump_file is 1.
    It comes back by itself; restarting it would only begin the loading anew. A person may watch how
    far it is.
  tags: [redis, loading, startup]
  impact: change
  idempotent: true
  services: [redis, valkey]
  aliases: [keydb, dragonfly]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: redis_loading_dump_file, direction: above }
      - { metric: redis.up, direction: below }
      - { metric: health.up, direction: below }
    logs:
      - "redis is loading the dataset in memory"
  max_route: escalate
  references:
    - https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/

parameters:
  connect:
    type: text_list
    description: How redis-cli reaches the server.
    from: "has(service.redis_connect) ? service.redis_connect : ['-h', service.?host.orValue('127.0.0.1'), '-p', string(service.port)]"
    default: ["-h", "127.0.0.1", "-p", "6379"]

diagnose:
  - name: it_is_loading
    type: command
    when: "!has(service.port) || (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(redis|valkey|keydb|dragonfly)') || service.?port.orValue(0) == 6379 || has(service.redis_connect)"
    argv: [timeout, "1", redis-cli, "${params.connect}", --raw, PING]
    expect_exit: [0, 1, 124]
    expect: result.stdout.contains('LOADING')
