metadata:
  name: redis_append_file_repair
  version: "1.0.0"
  description: >
    Redis does not start since a power cut or a crash of the host tore the end of its append-only file:
    "Bad file format reading the append only file appendonly.aof.1.incr.aof: make a backup of your AOF
    file, then use ./redis-check-aof --fix", "Unrecoverable error reading the append only file", while
    connections are refused. Where nothing but zeros and a half-written command stand behind the last
    good one, keeps a copy of that, cuts it off and starts Redis with all of its data. A file that is
    damaged further up is left to a person.
  tags: [redis, aof, append-only, corrupt, power cut]
  impact: change
  idempotent: true
  services: [redis, valkey]
  aliases: [keydb]
  not_when:
    - Redis is loading the dataset in memory
    - short read or wrong signature of the RDB file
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
  references:
    - https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/

parameters:
  connect:
    type: text_list
    description: How redis-cli reaches the server.
    from: "has(service.redis_connect) ? service.redis_connect : ['-h', service.?host.orValue('127.0.0.1'), '-p', string(service.port)]"
    default: ["-h", "127.0.0.1", "-p", "6379"]
  directory:
    type: text
    description: Its data directory.
    from: service.data_dir
    default: /var/lib/redis
    pattern: "/[A-Za-z0-9_./@-]+"

diagnose:
  - name: it_does_not_answer
    type: command
    argv: [timeout, "1", redis-cli, "${params.connect}", --raw, PING]
    expect_exit: [0, 1, 124]
    expect: result.exit == 1
    timeout_seconds: 3
  - name: its_append_file_ends_in_zeros
    type: command
    argv: [find, "${params.directory}", -maxdepth, "2", -type, f, -name, "*.aof", "!", -name, "*.base.aof", "!", -name, "temp-*", -exec, tail, --bytes=16, "{}", ";"]
    expect: "result.stdout.matches('\\\\x00$')"
    reason: The file had grown on disk, and what belongs there was not written yet when the power went.

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: it_is_this_software
    type: condition
    condition: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(redis|valkey|keydb)')"
    reason: Configure `software` of this service if it is the one.
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: it_has_a_unit
    type: condition
    condition: has(service.unit)
    fail_action: escalate
    reason: Configure `unit` of this service.
  - name: nobody_stopped_it_on_purpose
    type: command
    argv: [systemctl, show, "--property=ActiveState,UnitFileState", --, "${service.unit}"]
    expect: "!result.stdout.contains('ActiveState=active') && (!result.stdout.contains('ActiveState=inactive') || !result.stdout.matches('UnitFileState=(disabled|masked)'))"
    timeout_seconds: 5
    retries: 5
    fail_action: escalate
    reason: A unit that is started again and again is active for a moment each time.
  - name: its_append_file
    type: command
    argv: [find, "${params.directory}", -maxdepth, "2", -type, f, -name, "*.aof", "!", -name, "*.base.aof", "!", -name, "temp-*"]
    expect: "result.stdout.matches('^/[A-Za-z0-9_./@-]+$')"
    timeout_seconds: 10
    fail_action: escalate
    reason: Of several files it would have to be known which one is the last.
  - name: nobody_has_it_open
    type: command
    argv: [fuser, -s, "${checks.its_append_file.stdout}"]
    expect_exit: 1
    timeout_seconds: 10
    retries: 5
    fail_action: escalate
  - name: how_far_it_is_good
    type: command
    argv: [redis-check-aof, "${checks.its_append_file.stdout}"]
    expect_exit: 1
    expect: "result.stdout.contains('ok_up_to=')"
    timeout: 3m
    fail_action: escalate
    reason: A file that is valid does not keep it from starting.
  - name: good_bytes
    type: command
    argv: [expr, "${checks.how_far_it_is_good.stdout}", ":", '.*ok_up_to=\([0-9]*\)']
    expect: "result.stdout.matches('^[0-9]{1,15}$')"
    timeout_seconds: 5
    fail_action: escalate
    reason: Where nothing is good there is nothing to keep.
  - name: a_half_written_command_at_most
    type: command
    argv: [dd, "if=${checks.its_append_file.stdout}", iflag=skip_bytes, "skip=${checks.good_bytes.stdout}", bs=4096, count=1, status=none]
    expect: "result.stdout.matches('^([*][^\\\\x00]*)?\\\\x00+$') && !result.stdout.matches('\\\\n[*][0-9]')"
    timeout_seconds: 10
    fail_action: escalate
    reason: With anything else, commands that were acknowledged would be lost; a person has to weigh that.
  - name: and_nothing_but_zeros
    type: command
    argv: [cmp, "--ignore-initial=${int(checks.good_bytes.stdout) + 4095}:0", "${checks.its_append_file.stdout}", /dev/zero]
    expect_exit: 1
    expect: "result.stderr.contains('EOF on')"
    timeout: 2m
    fail_action: escalate
    reason: Whatever stands behind the zeros was written, and must not be thrown away.

steps:
  - name: let_nobody_start_it_meanwhile
    type: systemd_unit
    unit: ${service.unit}
    operation: stop
    timeout_seconds: 60
    fail_action: escalate
  - name: keep_what_is_cut_off
    type: command
    argv: [dd, "if=${checks.its_append_file.stdout}", "of=${checks.its_append_file.stdout}.cut", iflag=skip_bytes, "skip=${checks.good_bytes.stdout}", bs=4096, count=1, status=none]
    timeout_seconds: 10
    fail_action: escalate
  - name: cut_it_off
    type: command
    argv: [truncate, --no-create, "--size=${checks.good_bytes.stdout}", "${checks.its_append_file.stdout}"]
    timeout_seconds: 30
    fail_action: escalate
  - name: forget_its_failures
    type: systemd_unit
    unit: ${service.unit}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: warn
  - name: start_it
    type: systemd_unit
    unit: ${service.unit}
    operation: start
    timeout: 5m
    fail_action: escalate

verification:
  - name: it_answers
    type: command
    argv: [timeout, "3", redis-cli, "${params.connect}", --raw, PING]
    expect_exit: [0, 1, 124]
    expect: "result.stdout.matches('PONG|NOAUTH|NOPERM')"
    timeout_seconds: 5
    retries: 60
    retry_delay: 5s
    hold: 2s
    reason: It says LOADING until its data is in memory.
  - name: its_unit_is_active
    type: systemd_unit
    unit: ${service.unit}
    expect_state: active
    retries: 10
    retry_delay: 500ms

no_rollback_reason: Zeros and half a command are no data; the latter is kept beside the file.
