metadata:
  name: redis_memory_precious_data
  version: "1.1.0"
  description: >
    Redis memory is full of data that must not be evicted: used memory has reached maxmemory with
    the policy noeviction, no key has a time to live, and writes fail with "OOM command not allowed
    when used memory > 'maxmemory'". It is a store, not a cache: nothing may be deleted, and a
    person has to give it more memory or move data away.
  tags: [redis, memory, capacity, noeviction]
  impact: change
  idempotent: true
  services: [redis, valkey]
  aliases: [keydb, dragonfly]
  signature:
    series:
      - { metric: redis.memory_percent, direction: above }
      - { metric: redis.used_memory_bytes, direction: above }
      - { metric: redis_memory_used_bytes, direction: above }
    logs:
      - "OOM command not allowed"
  max_route: escalate
  references:
    - https://redis.io/docs/latest/develop/reference/eviction/

parameters:
  connect:
    type: text_list
    description: How redis-cli reaches the server.
    from: "has(service.redis_connect) ? service.redis_connect : ['-h', service.?host.orValue('127.0.0.1'), '-p', string(service.port)]"
    default: ["-h", "127.0.0.1", "-p", "6379"]
  whose_memory_it_is:
    type: text
    description: A script that only reads and says whether the memory is taken by answers that clients don't fetch, or by data.
    default: >-
      local i = redis.call('INFO', 'memory')
      local function n(what) return tonumber(string.match(i, '\n' .. what .. ':(%d+)')) or 0 end
      local theirs, limit = n('mem_clients_normal'), n('maxmemory')
      if limit > 0 then return theirs * 4 >= limit and 'theirs' or 'data' end
      return theirs * 2 >= n('used_memory') and theirs >= 67108864 and 'theirs' or 'data'

diagnose:
  - name: nothing_may_go
    type: command
    when: "!has(service.port) || (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(redis|valkey|keydb|dragonfly)') || service.?port.orValue(0) == 6379 || has(service.redis_connect)"
    argv: [timeout, "1", redis-cli, "${params.connect}", --raw, INFO, memory]
    expect: result.stdout.contains('maxmemory_policy:noeviction') && !result.stdout.matches('(?m)^maxmemory:0\\s*$')
    reason: Without a limit it can't be full.
  - name: no_key_expires
    type: command
    when: "!has(service.port) || (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(redis|valkey|keydb|dragonfly)') || service.?port.orValue(0) == 6379 || has(service.redis_connect)"
    argv: [timeout, "1", redis-cli, "${params.connect}", --raw, INFO, keyspace]
    expect: "result.stdout.contains('keys=') && !result.stdout.matches('expires=[1-9]')"
  - name: its_data_fill_it
    type: command
    when: "!has(service.port) || (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(redis|valkey|keydb|dragonfly)') || service.?port.orValue(0) == 6379 || has(service.redis_connect)"
    argv: [timeout, "1", redis-cli, "${params.connect}", --raw, EVAL, "${params.whose_memory_it_is}", "0"]
    expect_exit: [0, 1, 124]
    expect: "result.stdout.contains('theirs') ? false : null"
    timeout: 3500ms
    reason: Answers that a client does not fetch may take the memory as well.
