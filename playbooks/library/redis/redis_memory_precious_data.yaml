metadata:
  name: redis_memory_precious_data
  version: "2.0.0"
  summary: Escalate when Redis is full of data that must not be evicted.
  description: >
    Redis memory is full of data that must not be evicted: used memory has reached maxmemory with the policy
    noeviction, no key has a time to live, and writes fail with "OOM command not allowed when used memory >
    'maxmemory'". It is a store, not a cache: nothing may be deleted, and a person has to give it more memory or move
    data away.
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
    logs: ["OOM command not allowed"]
  max_route: escalate
  references: [https://redis.io/docs/latest/develop/reference/eviction/]

parameters:
  connect: { type: text_list, from: service.redis_connect, default: [], description: The options of redis-cli. }
  whose_memory_it_is: { obsolete: true }

target: { redis_connect: "${params.connect}" }
diagnose:
  - name: eviction_is_forbidden
    type: redis_command
    argv: [INFO, memory]
    expect: result.info.maxmemory > 0 && result.info.maxmemory_policy == 'noeviction'
  - name: no_key_expires
    type: redis_command
    argv: [INFO, keyspace]
    expect: size(result.info) > 0 && result.info.all(db, result.info[db].expires == 0)
  - use: redis_memory_holds_data
