metadata:
  name: redis_client_buffer_release
  version: "1.1.0"
  description: >
    Redis' memory is full, not of data but of answers that a client does not fetch: a forgotten MONITOR, a
    stopped subscriber or a reader that hangs lets its output buffer grow (omem, mem_clients_normal), until
    used memory reaches maxmemory and writes fail with "OOM command not allowed". Closes the connections of
    the clients that take nothing any more; no key is touched.
  tags: [redis, memory, client, output-buffer, monitor]
  impact: change
  idempotent: true
  proof: proven
  services: [redis, valkey]
  aliases: [keydb]
  not_when:
    - memory is full of data
  signature:
    series:
      - { metric: redis.memory_percent, direction: above }
      - { metric: redis.used_memory_bytes, direction: above }
      - { metric: redis_memory_used_bytes, direction: above }
    logs:
      - "OOM command not allowed"
      - "output buffer"
  max_route: execute
  scope: service
  max_duration: 2m
  references:
    - https://redis.io/docs/latest/develop/reference/clients/#output-buffer-limits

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
  who_takes_nothing:
    type: text
    description: An awk program that ends the connection of each client for which a megabyte or more waits and did not become less from one list to the next.
    default: >-
      function of(line, what) { return match(line, " " what "=[0-9]+") ? substr(line, RSTART + length(what) + 2, RLENGTH - length(what) - 2) + 0 : 0 }
      BEGIN { n = split(ARGV[1], was, "\n"); for (i = 1; i <= n; i++) before[of(" " was[i], "id")] = of(was[i], "omem");
      n = split(ARGV[2], is, "\n"); for (i = 1; i <= n; i++) { id = of(" " is[i], "id"); now = of(is[i], "omem");
      if (now >= 1048576 && id in before && before[id] >= 1048576 && now >= before[id]) print "CLIENT KILL ID " id } }

diagnose:
  - name: answers_that_nobody_fetches_fill_it
    measures: true
    recheck: true
    type: command
    when: "!has(service.port) || (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(redis|valkey|keydb|dragonfly)') || service.?port.orValue(0) == 6379 || has(service.redis_connect)"
    argv: [timeout, "1", redis-cli, "${params.connect}", --raw, EVAL, "${params.whose_memory_it_is}", "0"]
    expect: result.stdout.contains('theirs')
    timeout: 3500ms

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
  - name: answers_still_fill_it
    type: command
    argv: [timeout, "3", redis-cli, "${params.connect}", --raw, EVAL, "${params.whose_memory_it_is}", "0"]
    expect: result.stdout.contains('theirs')
    timeout_seconds: 5
    reason: What is fetched in the end needs no help.
  - name: clients
    type: command
    argv: [timeout, "3", redis-cli, "${params.connect}", --raw, CLIENT, LIST, TYPE, normal]
    expect: result.stdout.contains('omem=')
    timeout_seconds: 5
    fail_action: escalate
  - name: a_moment_to_fetch_them
    type: command
    argv: [sleep, "1.5"]
    timeout_seconds: 5
  - name: clients_afterwards
    type: command
    argv: [timeout, "3", redis-cli, "${params.connect}", --raw, CLIENT, LIST, TYPE, normal]
    expect: result.stdout.contains('omem=')
    timeout_seconds: 5
    fail_action: escalate
  - name: some_take_nothing
    type: command
    argv: [awk, "${params.who_takes_nothing}", "${checks.clients.stdout}", "${checks.clients_afterwards.stdout}"]
    expect: result.stdout.contains('CLIENT KILL ID ')
    timeout_seconds: 5
    fail_action: escalate
    reason: A slow reader of a long answer is at work, and its owner has to say whether it may go on.

steps:
  - name: close_their_connections
    type: command
    argv: [timeout, "5", redis-cli, "${params.connect}", --raw]
    stdin: ${checks.some_take_nothing.stdout}
    timeout_seconds: 10
    fail_action: escalate

verification:
  - name: its_memory_is_for_data_again
    type: command
    argv: [timeout, "3", redis-cli, "${params.connect}", --raw, EVAL, "${params.whose_memory_it_is}", "0"]
    expect: result.stdout.contains('data')
    timeout_seconds: 5
    retries: 10
    retry_delay: 500ms
    hold: 1s

no_rollback_reason: A client that is alive connects anew.
