metadata:
  name: redis_memory_purge
  version: "2.0.0"
  summary: Free Redis memory by expiring keys, purging the allocator and allowing eviction.
  description: >
    Redis runs out of memory: used memory is close to or above maxmemory, the fragmentation ratio is high, keys are
    evicted, and writes fail with "OOM command not allowed when used memory > 'maxmemory'". Returns unused pages of
    the allocator to the system, expires stale keys faster for a while, and, where it is allowed to, lets Redis evict.
  tags: [redis, memory, fragmentation, eviction]
  impact: change
  idempotent: true
  services: [redis, valkey]
  aliases: [keydb, dragonfly]
  not_when: [no key has a time to live under noeviction, the host itself is out of memory because of another process]
  signature:
    series:
      - { metric: redis.memory_percent, direction: above }
      - { metric: redis.used_memory_bytes, direction: above }
      - { metric: redis.fragmentation_ratio, direction: above }
      - { metric: redis.evicted_keys, direction: above }
      - { metric: check.state, direction: above }
      - { metric: redis_memory_used_bytes, direction: above }
      - { metric: redis_evicted_keys_total, direction: above }
      - { metric: redis_mem_fragmentation_ratio, direction: above }
    logs: ["OOM command not allowed", "used memory .*maxmemory", "can't save in background: fork"]
  max_route: execute
  scope: service
  max_duration: 3m
  proof: proven
  references:
    - https://redis.io/docs/latest/commands/memory-purge/
    - https://redis.io/docs/latest/develop/reference/eviction/

parameters:
  connect: { type: text_list, from: service.redis_connect, default: [], description: The options of redis-cli. }
  eviction_policy:
    type: text
    description: The policy for a full server that has `noeviction`. Only `allkeys-lru` evicts keys that never expire.
    default: volatile-ttl
    one_of: [keep, volatile-ttl, volatile-lru, volatile-lfu, allkeys-lru]
  expire_effort: { type: integer, default: 10, min: 1, max: 10, description: The temporary `active-expire-effort`. }
  reported: { type: boolean, default: false, description: Whether to purge a server that is not short of memory. }
  whose_memory_it_is: { obsolete: true }

target: { redis_connect: "${params.connect}" }
# If the mean time to live is under 4.8 h (17,280,000 ms), less than a fifth of the keys have a day left. Keys that
# live longer are more likely carts or logins than a cache.
diagnose:
  - name: something_can_be_freed
    type: redis_command
    argv: [INFO]
    expect: >-
      result.info.mem_fragmentation_bytes >= 1e8 || result.info.maxmemory_policy.startsWith('allkeys') ||
      result.info.exists(db, db.startsWith('db') && result.info[db].expires > 0)
  - name: memory_is_short
    type: redis_command
    when: "!params.reported"
    argv: [INFO, memory]
    expect: >-
      result.info.mem_fragmentation_bytes < 1e8 && (result.info.maxmemory_policy != 'noeviction' ||
      result.info.maxmemory == 0 || result.info.used_memory < result.info.maxmemory / 10 * 9) ? false : null
    reason: A full cache that may evict makes room by itself.
  - name: keys_are_short_lived
    type: redis_command
    when: params.eviction_policy != 'keep'
    argv: [INFO]
    expect: >-
      result.info.maxmemory_policy == 'noeviction' &&
      result.info.exists(db, db.startsWith('db') && result.info[db].avg_ttl >= 17280000) ? false : null
  - use: redis_memory_holds_data

pre_execution_checks:
  - use: severity_warrants_action
  - { name: memory, type: redis_command, argv: [INFO, memory], fail_action: escalate }
  - name: state
    type: value
    values:
      is_fragmented: checks.memory.info.mem_fragmentation_bytes >= 100000000
      limit: checks.memory.info.maxmemory
      is_full: result.limit > 0 && checks.memory.info.used_memory * 10 >= result.limit * 9
      refuses_writes: result.is_full && checks.memory.info.maxmemory_policy == 'noeviction'
      evict: result.refuses_writes && params.eviction_policy != 'keep'
    expect: result.is_fragmented || result.refuses_writes || params.reported
  - { use: redis_client_buffers, name: buffers_are_small, with: { large: false }, fail_action: escalate }
  - name: keyspace
    type: redis_command
    argv: [INFO, keyspace]
    expect: >-
      checks.state.is_fragmented || checks.memory.info.maxmemory_policy.startsWith('allkeys') ||
      result.info.exists(db, result.info[db].expires > 0)
    fail_action: escalate
    reason: If no key expires and no page is unused, only deleting data would help.
  - name: expiring_keys_are_a_cache
    type: redis_command
    when: checks.state.evict
    argv: [INFO, keyspace]
    expect: >-
      result.info.map(db, result.info[db]).all(db,
      db.expires == 0 || db.avg_ttl > 0 && db.avg_ttl < 17280000 && db.expires * 20 >= db.keys)
    retries: 3
    fail_action: escalate

steps:
  - name: expire_faster
    type: redis_command
    writes: true
    argv: [CONFIG, SET, active-expire-effort, "${params.expire_effort}"]
    fail_action: warn
    reason: Not every server has this setting, and keys expire without it.
  - name: allow_eviction
    type: redis_command
    when: checks.state.evict
    writes: true
    argv: [CONFIG, SET, maxmemory-policy, "${params.eviction_policy}"]
  - { name: wait_for_expiry, type: wait, duration: 2s }
  - { name: purge_allocator, type: redis_command, writes: true, argv: [MEMORY, PURGE] }
  - name: restore_expire_effort
    type: redis_command
    when: steps.?expire_faster.?changed.orValue(false)
    writes: true
    argv: [CONFIG, SET, active-expire-effort, "${steps.expire_faster.previous}"]

verification:
  - use: redis_accepts_writes

no_rollback_reason: The settings are restored automatically. Expired and evicted keys cannot be restored.
