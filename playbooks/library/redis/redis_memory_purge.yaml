metadata:
  name: redis_memory_purge
  version: "1.4.1"
  description: >
    Redis runs out of memory: used memory is close to or above maxmemory, the fragmentation ratio
    is high, keys are evicted, and writes fail with "OOM command not allowed when used memory >
    'maxmemory'". Returns unused pages of the allocator to the system, expires stale keys faster
    for a while, and, where it is allowed to, lets Redis evict.
  tags: [redis, memory, fragmentation, eviction]
  impact: change
  idempotent: true
  services: [redis, valkey]
  aliases: [keydb, dragonfly]
  not_when:
    - no key has a time to live under noeviction
    - the host itself is out of memory because of another process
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
    logs:
      - "OOM command not allowed"
      - "used memory .*maxmemory"
      - "can't save in background: fork"
  max_route: execute
  scope: service
  max_duration: 3m
  proof: proven
  references:
    - https://redis.io/docs/latest/commands/memory-purge/
    - https://redis.io/docs/latest/develop/reference/eviction/

parameters:
  connect:
    type: text_list
    description: How redis-cli reaches the server.
    from: "has(service.redis_connect) ? service.redis_connect : ['-h', service.?host.orValue('127.0.0.1'), '-p', string(service.port)]"
    default: ["-h", "127.0.0.1", "-p", "6379"]
  eviction_policy:
    type: text
    description: What Redis may evict when memory is full; `keep` changes nothing. Keys without a
      time to live are only evicted by `allkeys-lru`.
    default: volatile-ttl
    one_of: [keep, volatile-ttl, volatile-lru, volatile-lfu, allkeys-lru]
  expire_effort:
    type: integer
    description: How hard expired keys are looked for meanwhile, 1 to 10.
    default: 10
    min: 1
    max: 10
  whose_memory_it_is:
    type: text
    description: A script that only reads. It tells what INFO does, whether the memory is filled by answers that clients don't fetch, by pages that lie idle, or by data, or has room, and whether more than a fifth of the keys with a time to live have more than a day of it left.
    default: >-
      local i = redis.call('INFO')
      local function n(what) return tonumber(string.match(i, '\n' .. what .. ':(%d+)')) or 0 end
      local theirs, limit, used = n('mem_clients_normal'), n('maxmemory'), n('used_memory')
      local by = n('mem_fragmentation_bytes') >= 100000000 and 'pages' or 'room'
      if limit > 0 and used * 10 >= limit * 9 and string.find(i, 'maxmemory_policy:noeviction') then by = 'data' end
      if theirs * 4 >= limit and (limit > 0 or theirs * 2 >= used and theirs >= 67108864) then by = 'theirs' end
      local goes = 'nothing'
      for db in string.gmatch(i, '\ndb(%d+):keys=%d+,expires=[1-9]') do
      redis.call('SELECT', db)
      local short, long = 0, 0
      for _ = 1, 100 do
      local key = redis.call('RANDOMKEY')
      local left = key and redis.call('PTTL', key) or -1
      if left >= 100000000 then long = long + 1 elseif left >= 0 then short = short + 1 end
      end
      if long * 4 > short or short < 5 then goes = 'long' elseif short > 0 and goes == 'nothing' then goes = 'short' end
      end
      return i .. '\nfilled_by:' .. by .. '\nwhat_may_go:' .. goes

diagnose:
  - name: something_may_go
    type: command
    when: "!has(service.port) || (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(redis|valkey|keydb|dragonfly)') || service.?port.orValue(0) == 6379 || has(service.redis_connect)"
    argv: [timeout, "1", redis-cli, "${params.connect}", --raw, EVAL, "${params.whose_memory_it_is}", "0"]
    expect: "!(result.stdout.contains('filled_by:room') && !incident.events.exists(e, e.message.matches('(?i)(memory|OOM)'))) && (result.stdout.matches('mem_fragmentation_bytes:[1-9][0-9]{8}') || result.stdout.matches('expires=[1-9]|maxmemory_policy:allkeys') && (incident.events.exists(e, e.message.matches('(?i)(memory|OOM)')) || !incident.anomalies.exists(a, a.metric.contains('fragmentation')) || incident.anomalies.exists(a, a.metric.matches('(memory_(percent|used)|used_memory|evicted)'))))"
    reason: Keys with a time to live, or pages that the allocator keeps; a high ratio of next to nothing is
      no trouble.
  - name: what_may_go_is_short_lived
    type: command
    when: "params.eviction_policy != 'keep' && (!has(service.port) || (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(redis|valkey|keydb|dragonfly)') || service.?port.orValue(0) == 6379 || has(service.redis_connect))"
    argv: [timeout, "1", redis-cli, "${params.connect}", --raw, EVAL, "${params.whose_memory_it_is}", "0"]
    expect: "result.stdout.contains('maxmemory_policy:noeviction') && result.stdout.contains('what_may_go:long') ? false : null"
    reason: Carts and logins have a time to live too, of days.
  - name: its_data_fill_it
    type: command
    when: "!has(service.port) || (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(redis|valkey|keydb|dragonfly)') || service.?port.orValue(0) == 6379 || has(service.redis_connect)"
    argv: [timeout, "1", redis-cli, "${params.connect}", --raw, EVAL, "${params.whose_memory_it_is}", "0"]
    expect_exit: [0, 1, 124]
    expect: "result.stdout.contains('filled_by:theirs') || result.stdout.contains('filled_by:room') && !incident.events.exists(e, e.message.matches('(?i)(memory|OOM)')) ? false : null"
    timeout: 3500ms
    reason: Answers that a client does not fetch may take the memory as well, and more data than usual are no trouble
      while there is room for them.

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
  - name: it_is_the_only_one
    type: process
    when: "!has(service.port) && !has(service.redis_connect)"
    match: { cmdline: "^([^ ]*/)?(redis-server|valkey-server|keydb-server|dragonfly)( |$)" }
    operation: count
    expect: result.count <= 1
    fail_action: escalate
    reason: Where several run, the one at the usual port may be another. Configure `port` of this service.
  - name: it_answers
    type: command
    argv: [redis-cli, "${params.connect}", --raw, PING]
    expect: result.stdout.contains('PONG')
    timeout_seconds: 5
    fail_action: escalate
  - name: something_may_go_now
    type: command
    argv: [timeout, "5", redis-cli, "${params.connect}", --raw, INFO]
    expect: "result.stdout.matches('mem_fragmentation_bytes:[1-9][0-9]{8}') || result.stdout.matches('expires=[1-9]|maxmemory_policy:allkeys') && (incident.events.exists(e, e.message.matches('(?i)(memory|OOM)')) || !incident.anomalies.exists(a, a.metric.contains('fragmentation')) || incident.anomalies.exists(a, a.metric.matches('(memory_(percent|used)|used_memory|evicted)')))"
    timeout_seconds: 10
    fail_action: escalate
    reason: Where no key has a time to live and no page lies idle, only deleting data would help.
  - name: what_may_go_is_a_cache
    type: command
    when: params.eviction_policy != 'keep'
    argv: [timeout, "5", redis-cli, "${params.connect}", --raw, EVAL, "${params.whose_memory_it_is}", "0"]
    expect: "result.stdout.contains('maxmemory_policy:') && (!result.stdout.contains('maxmemory_policy:noeviction') || result.stdout.matches('what_may_go:(short|nothing)'))"
    timeout_seconds: 10
    fail_action: escalate
    reason: What is kept for more than a day, where nothing is to be evicted, is somebody's cart or login, and no
      page that is made anew. A few of them among many others are safe, since what has the least time left goes
      first. INFO's average lags far behind, and a single key can decide it.
  - name: what_fills_it
    type: command
    argv: [timeout, "5", redis-cli, "${params.connect}", --raw, EVAL, "${params.whose_memory_it_is}", "0"]
    expect_exit: [0, 1, 124]
    expect: "!result.stdout.contains('filled_by:room') || incident.events.exists(e, e.message.matches('(?i)(memory|OOM)'))"
    timeout_seconds: 10
    reason: Many clients with much to keep are a good day, and a full cache that may evict makes room by itself.
  - name: policy_before
    type: command
    argv: [redis-cli, "${params.connect}", --raw, CONFIG, GET, maxmemory-policy]
    timeout_seconds: 5

steps:
  - name: expire_faster
    type: command
    argv: [redis-cli, "${params.connect}", --raw, CONFIG, SET, active-expire-effort, "${params.expire_effort}"]
    expect: result.stdout.trim() == 'OK'
    timeout_seconds: 5
    fail_action: warn
  - name: allow_eviction
    type: command
    when: params.eviction_policy != 'keep' && checks.policy_before.stdout.contains('noeviction') && !checks.what_fills_it.stdout.matches('filled_by:(room|pages)')
    argv: [redis-cli, "${params.connect}", --raw, CONFIG, SET, maxmemory-policy, "${params.eviction_policy}"]
    expect: result.stdout.trim() == 'OK'
    timeout_seconds: 5
  - name: let_it_expire
    type: wait
    duration: 2s
  - name: purge_the_allocator
    type: command
    argv: [redis-cli, "${params.connect}", --raw, MEMORY, PURGE]
    expect: result.stdout.contains('OK')
    timeout_seconds: 30
  - name: expire_as_usual
    type: command
    argv: [redis-cli, "${params.connect}", --raw, CONFIG, SET, active-expire-effort, "1"]
    expect: result.stdout.trim() == 'OK'
    timeout_seconds: 5
    fail_action: warn

verification:
  - name: a_write_succeeds
    type: command
    argv: [redis-cli, "${params.connect}", --raw, SET, "hale:write-probe", "1", PX, "1000"]
    expect: result.stdout.contains('OK')
    timeout_seconds: 5
    retries: 5
    retry_delay: 500ms
    hold: 2s
  - name: memory_has_room
    type: metric_check
    series: redis.memory_percent
    condition: value < 98.0
    max_age: 1m
    fail_action: warn

rollback:
  - name: forbid_eviction_again
    type: command
    when: checks.policy_before.stdout.contains('noeviction')
    argv: [redis-cli, "${params.connect}", --raw, CONFIG, SET, maxmemory-policy, noeviction]
    expect: result.stdout.trim() == 'OK'
    undoes: allow_eviction
    timeout_seconds: 5
  - name: expire_as_before
    type: command
    argv: [redis-cli, "${params.connect}", --raw, CONFIG, SET, active-expire-effort, "1"]
    expect: result.stdout.trim() == 'OK'
    undoes: expire_faster
    timeout_seconds: 5
