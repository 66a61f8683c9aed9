metadata:
  name: redis_client_buffer_release
  version: "2.0.0"
  summary: Disconnect the Redis client whose unread replies fill the memory.
  description: >
    Redis' memory is full, not of data but of answers that a client does not fetch: a forgotten MONITOR, a stopped
    subscriber or a reader that hangs lets its output buffer grow (omem, mem_clients_normal), until used memory
    reaches maxmemory and writes fail with "OOM command not allowed". Closes the connection of the client with the
    largest buffer if it takes nothing any more; no key is touched.
  tags: [redis, memory, client, output-buffer, monitor]
  impact: change
  idempotent: true
  proof: proven
  services: [redis, valkey]
  aliases: [keydb]
  not_when: [memory is full of data]
  signature:
    series:
      - { metric: redis.memory_percent, direction: above }
      - { metric: redis.used_memory_bytes, direction: above }
      - { metric: redis_memory_used_bytes, direction: above }
    logs: ["OOM command not allowed", "output buffer"]
  max_route: execute
  scope: service
  max_duration: 2m
  references: [https://redis.io/docs/latest/develop/reference/clients/#output-buffer-limits]

parameters:
  connect: { type: text_list, from: service.redis_connect, default: [], description: The options of redis-cli. }
  whose_memory_it_is: { obsolete: true }
  who_takes_nothing: { obsolete: true }

target: { redis_connect: "${params.connect}" }
diagnose:
  - { use: redis_client_buffers, name: buffers_fill_memory, with: { large: true }, measures: true, recheck: true }

pre_execution_checks:
  - use: severity_warrants_action
  - { use: redis_client_buffers, name: buffers_still_fill_memory, with: { large: true } }
  - { name: clients, type: redis_command, argv: [CLIENT, LIST, TYPE, normal], fail_action: escalate }
  - name: largest
    type: inspect
    source: list
    items: ${checks.clients.reply.lines()}
    pattern: " omem=[0-9]{7}"
    sort: -int(item.capture(' omem=([0-9]+)'))
    select: "{'id': item.capture('^id=([0-9]+)'), 'bytes': int(item.capture(' omem=([0-9]+)'))}"
    first: 1
    expect: result.count == 1
    fail_action: escalate
  - { name: give_it_time_to_read, type: wait, duration: 1500ms }
  - name: client_reads_nothing
    type: redis_command
    argv: [CLIENT, LIST, TYPE, normal]
    expect: >-
      int(result.reply.capture('(?m)^id=' + checks.largest.items[0].id + ' .* omem=([0-9]+)'))
      >= checks.largest.items[0].bytes
    fail_action: escalate
    reason: A client that reads a long reply slowly is still working.

steps:
  - { name: disconnect, type: redis_command, writes: true, argv: [CLIENT, KILL, ID, "${checks.largest.items[0].id}"] }

verification:
  - { use: redis_client_buffers, name: memory_is_released, with: { large: false }, retries: 5, hold: 1s }

no_rollback_reason: A closed connection cannot be restored. A client that is alive reconnects.
