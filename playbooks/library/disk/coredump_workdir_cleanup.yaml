metadata:
  name: coredump_workdir_cleanup
  version: "1.1.0"
  description: >
    Core dumps fill the disk in the working directory of a service, where the kernel leaves them by default: files called
    core or core.1234 take the space, disk usage is high and writes fail with "No space left on device". Deletes the
    dumps that are older than a day, but for the newest.
  tags: [disk, core, dump, crash, cleanup]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the disk is out of inodes
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: disk.directory_bytes, direction: above }
    logs:
      - "no space left on device"
      - "^core( dumps|[.0-9]*) [0-9.]+ [kMGT]?B under "
  max_route: execute
  scope: host
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man5/core.5.html

parameters:
  directory:
    type: text
    description: Where the most of them lie.
    from: "incident.top_consumers.filter(c, c.text.matches('^core( dumps|[.0-9]*) ') && !c.name.matches('/(coredumps?|cores|crash)$'))[0].name"
    default: /
    pattern: "/[A-Za-z0-9_.@/-]*"

diagnose:
  - name: old_dumps_lie_there
    type: command
    argv: [find, "${params.directory}", -maxdepth, "1", -type, f, -regextype, posix-extended, -regex, ".*/core([.][0-9]+)?", -size, +64k, "!", -perm, /111, -mtime, "+0", -printf, "."]
    expect: size(result.stdout) >= 2 && incident.top_consumers[0].name == params.directory
    timeout: 3500ms
    weight: decisive
    reason: Nothing on the disk takes more.
  - name: a_program_works_there
    type: command
    argv: [find, /proc, -mindepth, "2", -maxdepth, "2", -name, cwd, -lname, "${params.directory}", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    reason: Elsewhere they may be reports that others have sent in.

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
  - name: the_disk_needs_room
    type: file
    path: ${params.directory}/core*
    operation: stat
    expect: result.used_percent >= 80.0
  - name: it_is_where_a_program_works
    type: command
    argv: [find, /proc, -mindepth, "2", -maxdepth, "2", -name, cwd, -lname, "${params.directory}", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    timeout_seconds: 10
    fail_action: escalate
  - name: nobody_left_a_note_or_looks_into_them
    type: command
    argv: [find, "${params.directory}", -maxdepth, "1", -type, f, -regextype, posix-extended, "(",
      -iregex, ".*/[^/]*(readme|note|keep|hold|delete|evidence)[^/]*", -o, -name, "core*", "(", -mmin, "+1440", -amin, "-1440", -o, -execdir, fuser, --silent, "{}", ";", ")", ")", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 30
    fail_action: escalate
    reason: Whoever has read an old one within a day, or has one open, is looking for the cause.
  - name: the_dumps
    type: command
    argv: [find, "${params.directory}", -maxdepth, "1", -type, f, -regextype, posix-extended, -regex, ".*/core([.][0-9]+)?", -size, +64k, "!", -perm, /111, -printf, "%T@ %f\n"]
    timeout_seconds: 30
    fail_action: escalate
  - name: the_newest
    type: command
    argv: [awk, '$1 > at { at = $1; name = $2 } END { if (NR > 1) printf "%s", name }']
    stdin: ${checks.the_dumps.stdout}
    expect: result.stdout.matches('^core[.0-9]*$')
    timeout_seconds: 5
    reason: One is left for whoever looks into the crash.

steps:
  - name: delete_the_old_ones
    type: command
    argv: [find, "${params.directory}", -maxdepth, "1", -type, f, -regextype, posix-extended, -regex, ".*/core([.][0-9]+)?", -size, +64k, "!", -perm, /111, -mtime, "+0",
      "!", -name, "${checks.the_newest.stdout}", -execdir, cmp, --silent, --bytes=4, "{}", /proc/self/exe, ";", -delete]
    timeout: 2m
    fail_action: escalate
    reason: A dump begins as a program does, and may not be run.
  # RabbitMQ turns its publishers away while the disk is short, and looks at it only every few seconds.
  - name: whether_an_erlang_node_runs
    type: process
    operation: count
    match: { name: beam.smp }
    fail_action: warn
  - name: alarms_of_rabbitmq
    type: command
    when: steps.?whether_an_erlang_node_runs.?count.orValue(0) > 0
    argv: [rabbitmq-diagnostics, -q, check_local_alarms]
    expect_exit: [0, 69]
    timeout_seconds: 20
    fail_action: warn
    reason: It may be another Erlang program, or in a container; then nothing more is asked of it.
  # Redis refuses writes until a snapshot has succeeded, and may not try another for an hour.
  - name: have_redis_save_again
    type: command
    when: "incident.events.exists(e, e.message.matches('rdb_last_bgsave_status:err|Background saving error'))"
    argv: [timeout, "3", redis-cli, "${has(service.redis_connect) ? service.redis_connect : ['-p', string(service.?port.orValue(6379))]}", --raw, BGSAVE]
    timeout_seconds: 5
    fail_action: warn

verification:
  - name: disk_has_room
    type: file
    path: ${params.directory}/core*
    operation: stat
    expect: result.used_percent < 95.0
    hold: 1s
    reason: If it is still full, fresh dumps or something else fill it.
  - name: rabbitmq_takes_messages_again
    type: command
    when: (steps.?alarms_of_rabbitmq.?stdout.orValue('') + steps.?alarms_of_rabbitmq.?stderr.orValue('')).contains('disk space alarm')
    argv: [rabbitmq-diagnostics, -q, check_local_alarms]
    expect_exit: [0, 69]
    expect: "!(result.stdout + result.stderr).contains('disk space alarm')"
    timeout_seconds: 20
    retries: 15
    retry_delay: 1s
    fail_action: escalate
    reason: Its own limit may want more room than there is now.
  - name: redis_takes_writes_again
    type: command
    when: steps.?have_redis_save_again.?stdout.orValue('').matches('(?i)background sav')
    argv: [timeout, "3", redis-cli, "${has(service.redis_connect) ? service.redis_connect : ['-p', string(service.?port.orValue(6379))]}", --raw, INFO, persistence]
    expect: result.stdout.contains('rdb_last_bgsave_status:ok')
    timeout_seconds: 5
    retries: 60
    fail_action: escalate

no_rollback_reason: Old dumps are gone; the newest is kept, and a crash that recurs leaves another.
