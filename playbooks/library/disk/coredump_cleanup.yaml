metadata:
  name: coredump_cleanup
  version: "1.5.0"
  description: >
    Core dumps fill the disk: a program crashes again and again with a segmentation fault or an
    abort, each crash leaves a core file of hundreds of megabytes under /var/lib/systemd/coredump
    or /var/crash, and disk usage climbs with every crash. Deletes core dumps older than six hours
    and keeps the fresh ones for whoever looks into the crash.
  tags: [disk, coredump, crash, cleanup]
  impact: routine
  idempotent: true
  proof: proven
  services: [systemd-coredump]
  not_when:
    - the dumps are evidence that has not been copied yet
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: disk.directory_bytes, direction: above }
      - { metric: "node_filesystem_avail_bytes*", direction: below }
    logs:
      - "no space left on device"
      - "dumped core"
      - "core dumped"
      - "systemd-coredump"
      - "segfault at"
      - "\\bcore[-.0-9A-Za-z_]* [0-9.]+ [kMGT]?B under "
      - "B under (/\\S+)?/(coredumps?|cores|crash)(/|$)"
  max_route: execute
  scope: host
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/coredump.conf.html

parameters:
  directory:
    type: text
    description: Where core dumps are kept. Of a host's disk it is where the most of them lie.
    from: "has(service.coredump_dir) ? service.coredump_dir : incident.top_consumers.filter(c, c.name.matches('/(coredumps?|cores|crash)$'))[0].name"
    default: /var/lib/systemd/coredump
    pattern: "/[A-Za-z0-9_.@/-]*(core|crash)[A-Za-z0-9_.@/-]*"

diagnose:
  - name: dumps_take_the_space
    type: file
    path: ${params.directory}/{core,core.*,core-*,*.core,*.crash,*.dmp}
    min_bytes: 64KiB
    expect: >-
      result.count > 0 && incident.top_consumers[0].name.startsWith('/') &&
      incident.top_consumers.all(c, !c.name.startsWith('/') || double(result.size_bytes) * 2.0 >= c.amount)
    timeout: 3500ms
    reason: Core dumps are at least half as much as the largest that lies on the disk.
  - name: they_lie_on_that_disk
    type: command
    when: has(incident.labels.mount)
    argv: [stat, "--format=%m", "${params.directory}"]
    expect: result.stdout == incident.labels.mount
  - name: this_host_keeps_its_own_there
    type: command
    argv: [cat, /proc/sys/kernel/core_pattern]
    expect: "has(service.coredump_dir) || params.directory.matches('^/var/(lib/systemd/coredump|lib/apport/coredump|crash|cores?)(/|$)') || result.stdout.startsWith(params.directory + '/')"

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
  - name: they_are_of_this_host
    type: command
    argv: [cat, /proc/sys/kernel/core_pattern]
    expect: "has(service.coredump_dir) || params.directory.matches('^/var/(lib/systemd/coredump|lib/apport/coredump|crash|cores?)(/|$)') || result.stdout.startsWith(params.directory + '/')"
    timeout_seconds: 5
    fail_action: escalate
    reason: Elsewhere they may be reports that others have sent in. Configure `coredump_dir` of the service whose
      dumps they are.
  - name: none_is_named_to_be_kept
    type: command
    argv: [find, "${params.directory}", -maxdepth, "2", -regextype, posix-extended, -iregex,
      ".*/(([^/]*[^a-z])?(do.?not|don.?t|never)[^a-z]?(delete|remove|clean|touch)[^/]*|keep([^a-z][^/]*)?|[^/]*legal.?hold[^/]*)(/.*)?", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: Its name says that it is still needed.
  - name: no_note_says_to_keep_them
    type: command
    argv: [find, "${params.directory}", -maxdepth, "2", -type, f, -size, "-16", "(", "(", -iname, "*readme*", -o, -iname, "*note*", -o, -iname, "*hold*", -o, -iname, "*.txt", -o, -iname, "*.md", ")",
      -exec, grep, -qiE, "(do|must|should|shall|may|please) not (be )?(delete|remove|clean|touch)|not to be (deleted|removed)|(don.?t|never) (delete|remove|clean|touch)|only copy|no (other )?(copy|backup)|(to|must|has to|have to) be (kept|preserved)|keep (this|these|them|until)|legal hold|evidence|forensic", "{}", ";",
      ")", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: Somebody left a note that these files are still needed.
  - name: nobody_looks_into_them
    type: command
    argv: [find, /proc, -mindepth, "3", -maxdepth, "3", -path, "/proc/[0-9]*/fd/*", "!", -lname, "* (deleted)",
      "(", -lname, "${params.directory}/core", -o, -lname, "${params.directory}/core[.-]*", -o, -lname, "${params.directory}/*.core", -o, -lname, "${params.directory}/*.crash", -o, -lname, "${params.directory}/*.dmp", ")", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    retries: 6
    retry_delay: 500ms
    timeout_seconds: 20
    fail_action: escalate
    reason: Whoever has one open for longer than it takes to write it is looking for the cause.
  - name: nobody_has_just_read_them
    type: command
    argv: [find, "${params.directory}", -maxdepth, "1", -type, f, -size, +64k, -mmin, "+360", -amin, "-60", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: An old dump that was read within the hour is being examined.
  - name: old_dumps
    type: file
    path: ${params.directory}/{core,core.*,core-*,*.core,*.crash,*.dmp}
    operation: stat
    older_than: 6h
  - name: fresh_dumps
    type: command
    argv: [find, "${params.directory}", -maxdepth, "1", -type, f, "(", -name, core, -o, -name, "core[.-]*", -o, -name, "*.core", -o, -name, "*.crash", -o, -name, "*.dmp", ")",
      -size, +64k, -mmin, "-360", -printf, "%T@ %f\n"]
    timeout_seconds: 10
    fail_action: escalate
  # Numbers apart, the dumps of one program are called the same; those of another may be the only ones of their kind.
  - name: third_newest_of_one_program
    type: command
    argv:
      - awk
      - >-
        BEGIN { n = split(ARGV[1], line, "\n"); for (i = 1; i <= n; i++) { name = line[i]; when = name + 0; if (!sub(/^[^ ]+ /, "", name)) continue;
        kind = name; gsub(/[0-9a-f]*[0-9][0-9a-f]*/, "", kind); if (all++ && kind != first) exit; first = kind;
        for (k = 1; k <= 3; k++) if (when > at[k] + 0) { for (j = 3; j > k; j--) { at[j] = at[j-1]; of[j] = of[j-1] } at[k] = when; of[k] = name; break } }
        if (all > 3) printf "%s", of[3] }
      - ${checks.fresh_dumps.stdout}
    timeout_seconds: 5
    fail_action: escalate
  - name: there_are_dumps_to_spare
    type: condition
    condition: checks.old_dumps.count > 0 || checks.third_newest_of_one_program.stdout != ''
    reason: Fresh dumps are left for whoever looks into the crash; of a program that crashes again and again two are enough.
    fail_action: escalate

steps:
  - name: delete_old_dumps
    type: file
    path: ${params.directory}/{core,core.*,core-*,*.core,*.crash,*.dmp}
    operation: delete
    older_than: 6h
    limit: 10000
    timeout: 2m
    fail_action: escalate
  - name: delete_all_but_the_newest_two
    type: command
    when: checks.third_newest_of_one_program.stdout != ''
    argv: [find, "${params.directory}", -maxdepth, "1", -type, f, "(", -name, core, -o, -name, "core[.-]*", -o, -name, "*.core", -o, -name, "*.crash", -o, -name, "*.dmp", ")",
      -size, +64k, "!", -newer, "${params.directory}/${checks.third_newest_of_one_program.stdout}", -delete]
    timeout: 2m
    fail_action: escalate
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
  - name: none_is_left
    type: file
    path: ${params.directory}/{core,core.*,core-*,*.core,*.crash,*.dmp}
    operation: stat
    older_than: 6h
    expect: result.count == 0
  - name: disk_has_room
    type: file
    path: ${params.directory}/*
    operation: stat
    expect: result.used_percent < 95.0
    fail_action: escalate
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

no_rollback_reason: Old dumps are gone; the newest are kept, and a crash that recurs leaves another.
