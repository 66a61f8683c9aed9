metadata:
  name: redis_append_file_repair
  version: "2.0.0"
  summary: Cut trailing zeros off Redis's append-only file and start the server.
  description: >
    Redis does not start since a power cut or a crash of the host tore the end of its append-only file: "Bad file
    format reading the append only file appendonly.aof.1.incr.aof: make a backup of your AOF file, then use
    ./redis-check-aof --fix", "Unrecoverable error reading the append only file", while connections are refused. Where
    nothing but zeros and a half-written command stand behind the last good one, keeps a copy of that, cuts it off and
    starts Redis with all of its data. A file that is damaged further up is left to a person.
  tags: [redis, aof, append-only, corrupt, power cut]
  impact: change
  idempotent: true
  services: [redis, valkey]
  aliases: [keydb]
  not_when: [Redis is loading the dataset in memory, short read or wrong signature of the RDB file]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: redis.up, direction: below }
      - { metric: redis_up, direction: below }
      - { metric: check.state, direction: above }
    logs:
      - "(bad file format|unrecoverable error|unexpected end of file) reading the append only file"
      - "redis-check-aof --fix"
  max_route: execute
  scope: service
  max_duration: 15m
  proof: proven
  references: [https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/]

parameters:
  connect: { type: text_list, from: service.redis_connect, default: [], description: The options of redis-cli. }
  directory:
    type: text
    description: The server's data directory.
    from: service.data_dir
    default: /var/lib/redis
    pattern: "/[A-Za-z0-9_./@-]+"

target: { redis_connect: "${params.connect}" }
diagnose:
  - name: refuses_connections
    type: condition
    condition: "has(facts.redis) ? facts.redis.state == 'refused' : size(facts.service.pids) == 0"
  - name: file_ends_in_zeros
    type: inspect
    source: lines
    path: ["${params.directory}/*.aof", "${params.directory}/*/*.incr.aof"]
    tail: 1MiB
    pattern: '\x00{16}$'
    select: item.path
    first: 1
    expect: result.count == 1
    reason: The file had grown on disk, but its new content was not written before the power failed.

pre_execution_checks:
  - { use: service_is_product, with: { names: redis|valkey|keydb } }
  - use: severity_warrants_action
  - use: may_start_after_repair
  - name: files
    type: inspect
    source: files
    path: ${params.directory}
    depth: 2
    where: item.type == 'file' && item.name.endsWith('.aof') && !item.name.matches('^temp-|[.]base[.]aof$')
    select: "{'path': item.path, 'owner': item.owner, 'is_open': item.is_open}"
    expect: result.count == 1 && !result.items[0].is_open
    retries: 5
    fail_action: escalate
    reason: With several files, it is not known which one is the last.
  - name: analysis
    type: command
    argv: [redis-check-aof, "${checks.files.items[0].path}"]
    expect_exit: 1
    expect: result.stdout.matches('ok_up_to=[1-9]')
    timeout: 3m
    fail_action: escalate
  - name: aof
    type: value
    values:
      path: checks.files.items[0].path
      owner: checks.files.items[0].owner
      valid_bytes: int(checks.analysis.stdout.capture('ok_up_to=([0-9]+)'))
  - name: at_most_one_partial_command_follows
    type: command
    argv: [dd, "if=${checks.aof.path}", iflag=skip_bytes, "skip=${checks.aof.valid_bytes}",
      bs=4096, count=1, status=none]
    expect: result.stdout.matches('^([*][^\\x00]*)?\\x00+$') && !result.stdout.matches('\\n[*][0-9]')
    fail_action: escalate
    reason: Otherwise, acknowledged commands would be lost.
  - name: the_rest_is_zeros
    type: command
    argv: [cmp, "--ignore-initial=${checks.aof.valid_bytes + 4095}:0", "${checks.aof.path}", /dev/zero]
    env: { LC_ALL: C }
    expect_exit: 1
    expect: result.stderr.contains('EOF on')
    timeout: 2m
    fail_action: escalate

# The file's owner makes the changes, so that a link in its directory cannot redirect root.
steps:
  - { name: stop_restart_attempts, type: service, operation: stop, timeout: 60s }
  - name: keep_partial_command
    type: command
    argv: [runuser, -u, "${checks.aof.owner}", --, dd, "if=${checks.aof.path}", "of=${checks.aof.path}.cut",
      iflag=skip_bytes, "skip=${checks.aof.valid_bytes}", bs=4096, count=1, status=none]
  - name: truncate_file
    type: command
    argv: [runuser, -u, "${checks.aof.owner}", --, truncate, --no-create, "--size=${checks.aof.valid_bytes}",
      "${checks.aof.path}"]
  - { name: start, type: service, operation: start, timeout: 5m }

verification:
  - name: has_loaded_its_data
    type: condition
    condition: "!has(facts.redis) || facts.redis.state in ['ready', 'denied']"
    retries: 60
    retry_delay: 5s
  - use: service_is_healthy

no_rollback_reason: Only zeros and a partial command are removed. The latter is kept beside the file, as `.cut`.
