metadata:
  name: disk_log_cleanup
  version: "1.12.0"
  description: >
    A disk fills up because of log files: a runaway log grows without end, debug logging was left
    on, rotation does not work, /var/log takes gigabytes and "No space left on device" comes near.
    Cuts oversized log files to their last megabytes in place, so that writers keep their handle,
    and compresses rotated ones. Only log files are touched, and the end of each is kept.
  tags: [disk, logs, cleanup, rotation]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the disk is full of database files, WAL, mail, uploads or backups
    - logs are kept by law and are not shipped elsewhere
  signature:
    series:
      - { metric: "system.disk_usage_percent", direction: above }
      - { metric: "system.disk_free_bytes", direction: below }
      - { metric: "disk.directory_bytes", direction: above }
      - { metric: "log.lines", direction: above }
      - { metric: "node_filesystem_avail_bytes*", direction: below }
    logs:
      - "no space left on device"
      - "error writing to (log|file)"
      - "log file .* too large"
      - "log files? [0-9.]+ [kMGT]?B under "
      - "\\.log [0-9.]+ [kMGT]?B under "
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man2/ftruncate.2.html

parameters:
  directory:
    type: text
    description: The directory of the logs. Of a host's disk it is where the most logs lie; what is called so
      elsewhere may be data, unless it would be gone at the next boot anyway.
    from: >-
      has(service.log_dir) ? service.log_dir : incident.top_consumers.filter(c, c.name.matches('/logs?(/|$)') ||
      c.name.matches('^/(run|tmp)(/|$)') && c.text.matches('^[^ /]+[.]log [0-9.]+ [kMGT]?B under '))[0].name
    default: /var/log
    pattern: "/[A-Za-z0-9_.@/-]+[A-Za-z0-9_.@-]"
  full_percent:
    type: number
    description: From so full a disk on, logs are cut; 0 cuts them however much room there is.
    default: 80
    min: 0
    max: 99
  names:
    type: text
    description: What a log is called, as patterns with commas between them.
    default: "*.log,*.err,*access_log,*error_log,syslog,messages,maillog,catalina*.out,*Server.out,console.out,nohup.out"
    pattern: "[A-Za-z0-9_.*?,-]+"
  turned:
    type: text
    description: What stands behind a log's name once it was turned, as patterns with commas between them.
    default: ".[0-9],.[0-9][0-9],[.-]20[0-9][0-9][01][0-9][0-3][0-9],[._-]20[0-9][0-9]-[01][0-9]-[0-3][0-9],[._-]20[0-9][0-9]-[01][0-9]-[0-3][0-9][._-][0-2][0-9]"
    pattern: "[0-9._*?,\\[\\]-]+"

diagnose:
  - name: logs_take_the_space
    type: file
    path: "${params.directory}/**/{*.log*,syslog.*,messages[.-]*,maillog[.-]*,${params.names}}"
    min_bytes: 128KiB
    expect: >-
      result.count > 0 && incident.top_consumers[0].name.startsWith('/') &&
      incident.top_consumers.all(c, !c.name.startsWith('/') || double(result.size_bytes) * 2.0 >= c.amount)
    timeout: 3500ms
    reason: Logs are at least half as much as the largest that lies on the disk.
  - name: they_lie_on_that_disk
    type: command
    when: has(incident.labels.mount)
    argv: [stat, "--format=%m", "${params.directory}"]
    expect: result.stdout == incident.labels.mount
    reason: Cutting logs on one disk makes no room on another.
  - name: the_disk_needs_room
    measures: true
    type: file
    recheck: true
    path: ${params.directory}/**
    expect: >-
      result.used_percent == null || result.used_percent >= params.full_percent ||
      incident.metric == 'disk.directory_bytes' &&
      (double(result.size_bytes) - incident.value) * 1500.0 > double(result.free_bytes)
    timeout: 3500ms
    reason: Whoever has turned debug logging on may want to read it. It is full, or will soon be if they grow on like
      that.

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
  - name: directory_exists
    type: file
    path: ${params.directory}/*
    operation: stat
    expect: result.free_bytes != null
    reason: A directory that is not there is a wrong setting.
  - name: no_store_lies_here
    type: file
    path: ${params.directory}/**/{*.timeindex,MANIFEST-*,*.sst,PG_VERSION,ibdata1}
    operation: stat
    expect: result.count == 0
    reason: Kafka, RocksDB and LevelDB keep their data in files that are called `.log` as well.
    fail_action: escalate
  - name: they_are_no_data
    type: command
    argv: [find, "${params.directory}", -maxdepth, "2", -type, f, -size, "+16M", -regextype, posix-extended,
      -regex, ".*([.](log|err|out)|(access|error)_log|/(syslog|messages|maillog))",
      "(", -regex, ".*[^0-9]0[0-9]{3,}[.]log", -printf, "%p is a segment\n", -o,
      -regex, ".*/(syslog|messages|maillog)", "!", -path, "/var/log/*", -printf, "%p is a segment\n", -o,
      "!", "(", -exec, cmp, -s, "--bytes=65536", "{}", /dev/zero, ";", -exec, fuser, -V, ";", "!", -exec, fuser, -s, "{}", ";",
      "!", -exec, env, LC_ALL=C, grep, -q, -z, ., "{}", ";", ")", -exec, tail, -q, "--bytes=1000", "{}", ";", ")"]
    expect: "!result.stdout.matches('(?m)(^/.* is a segment$|[\\x00-\\x08\\x0e-\\x1a])')"
    timeout_seconds: 20
    retries: 12
    retry_delay: 500ms
    fail_action: escalate
    reason: Event stores and databases call their segments `.log` as well, and a host that collects the logs of others
      has their `messages`; what is cut off one is lost. One of zeros alone that nobody has open holds nothing.
  - name: they_are_no_audit_trail
    type: command
    argv: [find, "${params.directory}", -maxdepth, "2", -type, f, -ipath, "*audit*", "(", -name, "*.log", -size, "+16M", -o, -name, "*.log.[0-9]", -size, "+127k", ")", -print]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: Who did what may have to be kept for years; whether a part of it may go, a person has to say.
  - name: they_are_no_books
    type: command
    argv: [find, "${params.directory}", -maxdepth, "2", -type, f, -size, "+127k", -regextype, posix-extended,
      -iregex, ".*(payment|invoice|billing|ledger|journal|transaction|accounting|booking|receipt|compliance|evidence|medical|patient|consent|contract).*[.]log([.-][0-9]+)?",
      -exec, env, LC_ALL=C, grep, -L, -i, -E, "debug|info|notice|warn|error|fail|fatal|trace|exception|timeout|timed out|refused|http/|(^|[ \"])(GET|HEAD) /", "{}", ";"]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: What is called so and tells in no line how grave it is may be a record of money or people, not a log.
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
  - name: nobody_examines_them
    type: command
    argv: [find, "${params.directory}", -maxdepth, "2", -type, f, -size, "+127k", -regextype, posix-extended, -iregex, ".*(forensic|evidence|investigat|litigation|[^l]legal|incident|subpoena|lawsuit|complian|retention).*", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: What is called so is wanted as it is, by somebody who examines it or by the law.
  - name: they_are_not_kept_for_years
    type: command
    argv: [find, /etc/logrotate.conf, /etc/logrotate.d, -type, f, -exec, awk, -v, "d=${params.directory}/",
      'BEGIN { RS = "}" } { at = index($0, "{"); body = substr($0, at + 1) } at && index(substr($0, 1, at), d) && (body ~ /(^|\n)[ \t]*yearly/ || body ~ /(^|\n)[ \t]*(rotate|maxage)[ \t]+([4-9][0-9][0-9]|[0-9][0-9][0-9][0-9])/ || body ~ /(^|\n)[ \t]*monthly/ && body ~ /(^|\n)[ \t]*rotate[ \t]+([2-9][0-9]|[0-9][0-9][0-9])/) { print FILENAME; exit }', "{}", ";"]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout_seconds: 10
    fail_action: escalate
    reason: Logs that are turned and kept for years by the host's own settings are kept for a reason.
  - name: find_runaway_logs
    type: file
    path: "${params.directory}/{${params.names}}"
    min_bytes: 16MiB
    operation: stat
    limit: 1000
  - name: find_runaway_logs_below
    type: file
    path: "${params.directory}/*/{${params.names}}"
    min_bytes: 16MiB
    operation: stat
    limit: 1000
  - name: find_rotated_logs
    type: file
    path: "${params.directory}/{*.log,syslog,messages,maillog}{${params.turned}}"
    min_bytes: 128KiB
    older_than: 10m
    operation: stat
    limit: 1000
  - name: find_logs_turned_just_now
    type: file
    path: "${params.directory}/{*.log,syslog,messages,maillog}{${params.turned}}"
    min_bytes: 128KiB
    operation: stat
    limit: 1000
  - name: nobody_writes_to_these
    type: command
    when: checks.find_logs_turned_just_now.count > checks.find_rotated_logs.count
    argv: [find, "${params.directory}", -maxdepth, "1", -type, f, -size, "+127k", -regextype, posix-extended,
      -regex, ".*([.]log|/syslog|/messages|/maillog)[._-][0-9][0-9._-]*",
      "(", "!", -exec, fuser, -V, ";", -o, -exec, fuser, -s, "{}", ";", ")", -print, -quit]
    timeout_seconds: 10
    fail_action: warn
    reason: Whoever wrote a log may write on to it for a while after it was turned.
  - name: find_logs_of_former_days
    type: file
    path: "${params.directory}/**/{*20[0-9][0-9][01][0-9]*,*20[0-9][0-9][-_.][01][0-9]*}.{log,err,out}"
    min_bytes: 16MiB
    older_than: 1d
    operation: stat
    limit: 1000
  - name: find_small_logs_of_former_days
    type: file
    path: "${params.directory}/**/{*20[0-9][0-9][01][0-9]*,*20[0-9][0-9][-_.][01][0-9]*}.{log,err,out}"
    min_bytes: 128KiB
    older_than: 1d
    operation: stat
    limit: 1000
  - name: there_is_something_to_shrink
    type: condition
    condition: >-
      checks.find_runaway_logs.count + checks.find_runaway_logs_below.count + checks.find_rotated_logs.count +
      checks.find_small_logs_of_former_days.count > 0 ||
      checks.?nobody_writes_to_these.?stdout.orValue('?') == ''
    reason: Where these logs are small the disk is full of something else, and nothing would be mended.
  # Who writes hundreds of megabytes a second ends, or is told, when the disk is full; until then it would only
  # fill what is freed.
  - name: let_it_be_written
    type: wait
    when: checks.directory_exists.?used_percent.orValue(100.0) < 96.5
    duration: 400ms
  - name: it_does_not_grow_that_fast
    type: file
    path: "${params.directory}/**/{${params.names}}"
    min_bytes: 16MiB
    operation: stat
    limit: 1000
    expect: >-
      result.used_percent == null || result.used_percent > 96.5 || result.size_bytes <
      checks.find_runaway_logs.size_bytes + checks.find_runaway_logs_below.size_bytes + 33554432
    retries: 4
    retry_delay: 500ms
    fail_action: warn
  - name: let_what_was_kept_for_it_be_given_up
    type: wait
    when: checks.it_does_not_grow_that_fast.?free_bytes.orValue(1073741824) < 41943040
    duration: 700ms
    reason: Without room nothing can be recorded, and then nothing is begun; Hale frees its own when the disk is full.
  - name: how_large_they_are_now
    type: file
    path: "${params.directory}/**/{${params.names}}"
    min_bytes: 16MiB
    operation: stat
    limit: 1000
  - name: they_are_still_there
    type: condition
    condition: >-
      checks.how_large_they_are_now.count + checks.find_rotated_logs.count + checks.find_small_logs_of_former_days.count > 0 ||
      checks.?nobody_writes_to_these.?stdout.orValue('?') == ''
    reason: Somebody has removed them meanwhile; if the disk is still full, who wrote them holds them open.
  - name: see_whether_they_grow_on
    type: wait
    when: checks.how_large_they_are_now.?used_percent.orValue(100.0) < params.full_percent
    duration: 300ms
  - name: it_is_full_or_they_grow_on
    type: file
    when: incident.metric == 'disk.directory_bytes'
    path: "${params.directory}/**/{${params.names}}"
    min_bytes: 16MiB
    operation: stat
    limit: 1000
    expect: >-
      result.used_percent == null || result.used_percent >= params.full_percent ||
      result.size_bytes > checks.how_large_they_are_now.size_bytes
    retries: 16
    retry_delay: 500ms
    fail_action: abort
    reason: What was written at once and has come to its end leaves room enough, and somebody may want to read it.
      Whatever else is still being written there has some seconds to fill the disk.

steps:
  - name: compress_rotated_logs
    type: file
    path: "${params.directory}/{*.log,syslog,messages,maillog}{${params.turned}}"
    operation: compress
    min_bytes: 128KiB
    older_than: 10m
    limit: 1000
    timeout: 2m
    fail_action: warn
    reason: Rotated logs are written by nobody any more and shrink to a tenth.
  - name: compress_the_last_that_were_turned
    type: file
    when: checks.?nobody_writes_to_these.?stdout.orValue('?') == ''
    path: "${params.directory}/{*.log,syslog,messages,maillog}.1"
    operation: compress
    min_bytes: 128KiB
    limit: 1000
    timeout: 2m
    fail_action: warn
    reason: What has run away is the largest as a rule, and makes the room that is needed at once.
  - name: how_full_it_is_without_them
    type: file
    when: checks.?nobody_writes_to_these.?stdout.orValue('?') == ''
    path: ${params.directory}/*
    operation: stat
    fail_action: warn
  - name: compress_those_turned_just_now
    type: file
    when: >-
      checks.?nobody_writes_to_these.?stdout.orValue('?') == '' && (incident.metric == 'disk.directory_bytes' ||
      steps.?how_full_it_is_without_them.?used_percent.orValue(100.0) >= params.full_percent)
    path: "${params.directory}/{*.log,syslog,messages,maillog}{${params.turned}}"
    operation: compress
    min_bytes: 128KiB
    limit: 1000
    timeout: 2m
    fail_action: warn
    reason: They were closed, and nothing of them is lost.
  - name: compress_what_is_of_former_days
    type: file
    path: "${params.directory}/**/{*20[0-9][0-9][01][0-9]*,*20[0-9][0-9][-_.][01][0-9]*}.{log,err,out}"
    operation: compress
    min_bytes: 128KiB
    older_than: 1d
    limit: 1000
    timeout: 2m
    fail_action: warn
    reason: Each is complete, and somebody has kept it so far; nothing of it is lost that way.
  - name: how_full_it_is_then
    type: file
    path: ${params.directory}/*
    operation: stat
    fail_action: warn
  - name: cut_runaway_logs
    type: file
    when: >-
      steps.?how_full_it_is_then.?used_percent.orValue(100.0) >= 90.0 ||
      checks.find_runaway_logs.count + checks.find_runaway_logs_below.count > checks.find_logs_of_former_days.count
    path: "${params.directory}/{${params.names}}"
    operation: truncate
    keep_bytes: 4MiB
    min_bytes: 16MiB
    limit: 1000
    timeout: 2m
    fail_action: escalate
  - name: cut_runaway_logs_below
    type: file
    when: >-
      steps.?how_full_it_is_then.?used_percent.orValue(100.0) >= 90.0 ||
      checks.find_runaway_logs.count + checks.find_runaway_logs_below.count > checks.find_logs_of_former_days.count
    path: "${params.directory}/*/{${params.names}}"
    operation: truncate
    keep_bytes: 4MiB
    min_bytes: 16MiB
    limit: 1000
    timeout: 2m
    fail_action: escalate
  - name: see_whether_they_stay_small
    type: wait
    when: >-
      checks.?how_large_they_are_now.?size_bytes.orValue(0) >
      checks.find_runaway_logs.size_bytes + checks.find_runaway_logs_below.size_bytes + 33554432
    duration: 700ms
  - name: they_stay_small
    type: file
    when: steps.?cut_runaway_logs.?count.orValue(-1) >= 0
    path: "${params.directory}/**/{${params.names}}"
    operation: stat
    min_bytes: 16MiB
    expect: result.count == 0
    fail_action: warn
  - name: let_them_be_written
    type: file
    when: steps.?they_stay_small.?count.orValue(0) > 0
    path: ${params.directory}/*
    operation: stat
    expect: result.used_percent == null || result.used_percent > 96.5
    retries: 12
    retry_delay: 500ms
    fail_action: warn
    reason: Who writes that fast has soon filled the disk again, and then ends or is told.
  - name: cut_what_was_written_meanwhile
    type: file
    when: steps.?they_stay_small.?count.orValue(0) > 0
    path: "${params.directory}/{${params.names}}"
    operation: truncate
    keep_bytes: 4MiB
    min_bytes: 16MiB
    limit: 1000
    timeout: 2m
    fail_action: escalate
  - name: cut_what_was_written_below
    type: file
    when: steps.?they_stay_small.?count.orValue(0) > 0
    path: "${params.directory}/*/{${params.names}}"
    operation: truncate
    keep_bytes: 4MiB
    min_bytes: 16MiB
    limit: 1000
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
  - name: no_runaway_log_is_left
    type: file
    when: steps.?cut_runaway_logs.?count.orValue(-1) >= 0
    path: "${params.directory}/{${params.names}}"
    operation: stat
    min_bytes: 16MiB
    expect: result.count == 0
    retries: 2
    retry_delay: 500ms
  - name: none_below_either
    type: file
    when: steps.?cut_runaway_logs.?count.orValue(-1) >= 0
    path: "${params.directory}/*/{${params.names}}"
    operation: stat
    min_bytes: 16MiB
    expect: result.count == 0
    retries: 2
    retry_delay: 500ms
  - name: disk_has_room
    type: file
    path: ${params.directory}/*
    operation: stat
    when: >-
      incident.metric == 'system.disk_usage_percent' || incident.metric == 'system.disk_free_bytes' ||
      steps.?cut_runaway_logs.?count.orValue(-1) < 0 || checks.directory_exists.?used_percent.orValue(0.0) >= 95.0
    expect: result.used_percent < 95.0
    fail_action: escalate
    reason: If it is still full, something else fills it.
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

no_rollback_reason: What was cut off a log is gone; its end is kept, and the record names the files.
