metadata:
  name: deleted_open_files_release
  version: "1.6.0"
  description: >
    Disk usage percent is high and disk free bytes are low, but no file accounts for it: df shows the
    disk full, du does not find the space, because a log was deleted or rotated while a process still
    holds it open and writes to it; lsof lists it as "(deleted)". Lets the service reopen its logs by
    a reload and empties deleted log files through the handle that is still open; the process runs
    on.
  tags: [disk, deleted, open, files, lsof, space, logrotate]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the deleted files belong to a database that sorts or rebuilds a table
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: "node_filesystem_avail_bytes*", direction: below }
      - { metric: check.state, direction: above }
    logs:
      - "no space left on device"
      - "\\(deleted\\)"
      - "deleted (but |and )?(still )?(open|held)"
      - "(du|files) .*(less|differ|do(es)? not add up).*(df|used)"
  max_route: execute
  scope: host
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man5/proc_pid_fd.5.html
    - https://man7.org/linux/man-pages/man1/truncate.1.html

parameters:
  mount:
    type: text
    description: The file system that is full.
    from: incident.labels.mount
    default: /
    pattern: "/|(/[A-Za-z0-9_.@-]+)+"
  unit:
    type: text
    description: The unit that writes the log. It is reloaded, so that it opens a new file.
    from: service.unit
    default: ""
    pattern: "([A-Za-z0-9_.@:-]+\\.service)?"
  logs:
    type: text_list
    description: What find takes for a log, by its name, or for a temporary file. Those of databases are their data, and
      a file that never had a name may still get one.
    default: ["(", "-lname", "*.log (deleted)", "-o", "-lname", "*.log[.-][0-9]* (deleted)", "-o", "-lname", "*.out (deleted)",
      "-o", "-lname", "*access_log (deleted)", "-o", "-lname", "*access_log[.-][0-9]* (deleted)", "-o", "-lname", "*error_log (deleted)", "-o", "-lname", "*error_log[.-][0-9]* (deleted)", "-o", "(", "-lname", "/var/log/* (deleted)", "!", "-lname", "/var/log/*/*", ")",
      "-o", "(", "(", "-lname", "/tmp/* (deleted)", "-o", "-lname", "/var/tmp/* (deleted)", ")", "!", "-lname", "*/#[0-9]* (deleted)", ")", ")",
      "!", "-lname", "*/[0-9]*[0-9].log (deleted)", "!", "-lname", "*bin.[0-9]* (deleted)",
      "(", "-lname", "/var/log/*", "-o", "!", "(", "-lname", "/var/lib/*", "-o", "-lname", "*sql*/*", "-o", "-lname", "*/pg*/*", "-o", "-lname", "*maria*/*", "-o", "-lname", "*mongo*/*", "-o", "-lname", "*redis*/*", "-o", "-lname", "*kafka*/*", "-o", "-lname", "*cassandra*/*", ")", ")"]
    pattern: "[()!]|-o|-lname|[*/].*"

diagnose:
  - name: a_large_deleted_file_is_open
    measures: true
    type: command
    recheck: true
    argv: [find, -L, /proc, -mindepth, "1", -maxdepth, "3", "!", -path, "/proc/[0-9]*", -prune, -o, -path, "/proc/[0-9]*/*", "!", -path, "/proc/[0-9]*/fd*", -prune, -o, -type, f, -links, "0", -size, +4M, -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    timeout: 3500ms
    reason: An open file without a name that takes space. Processes that end meanwhile are no fault.
  - name: deleted_logs_are_open_on_that_disk
    type: command
    argv: [find, /proc, -mindepth, "3", -maxdepth, "3", -path, "/proc/[0-9]*/fd/*", "!", -perm, /0400, -lname, "${params.mount == '/' ? '' : params.mount}/*", "${params.logs}", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    timeout: 3500ms
    reason: Who only writes keeps a log; who reads as well has deleted a file of his own that he works with.
    weight: decisive
  - name: what_is_there_does_not_fill_it
    type: file
    when: incident.?labels.?mount.orValue('') != ''
    path: "${params.mount == '/' ? '' : params.mount}/**"
    expect: result.free_bytes == 0 || double(result.size_bytes) < 0.5 * double(result.free_bytes) * result.used_percent / (100.1 - result.used_percent)
    timeout: 3500ms
    weight: weak
    reason: What can be found is less than half of what is used.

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
  - name: deleted_logs_are_open
    type: command
    argv: [find, /proc, -mindepth, "3", -maxdepth, "3", -path, "/proc/[0-9]*/fd/*", "!", -perm, /0400, -lname, "${params.mount == '/' ? '' : params.mount}/*", "${params.logs}", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    fail_action: escalate
    reason: Only logs are emptied, which their process never reads. Another deleted file may be in use; a person has to
      restart its process.
  - name: temporary_files_without_a_name
    type: command
    argv: [find, /proc, -mindepth, "3", -maxdepth, "3", -path, "/proc/[0-9]*/fd/*", "(", -lname, "/tmp/* (deleted)", -o, -lname, "/var/tmp/* (deleted)", ")", -printf, "%m %l\n"]
    expect_exit: [0, 1]
    timeout_seconds: 10
    fail_action: escalate
  - name: nobody_reads_them
    type: command
    argv: [awk, '{ mode = $1; sub(/^[0-9]+ /, ""); if (mode >= 400) read[$0]; else written[$0] } END { for (file in written) if (file in read) print file }']
    stdin: ${checks.temporary_files_without_a_name.stdout}
    expect: result.stdout == ''
    timeout_seconds: 5
    fail_action: escalate
    reason: What is written by one handle and read by another is in use.
  - name: the_hosts_own_logger
    type: command
    argv: [systemctl, show, --property=MainPID, --value, rsyslog.service]
    timeout_seconds: 5
    fail_action: warn
  - name: what_it_writes_without_a_name
    type: command
    when: checks.?the_hosts_own_logger.?stdout.orValue('0').trim().matches('^[1-9][0-9]*$')
    argv: [find, "/proc/${checks.the_hosts_own_logger.stdout.trim()}/fd", "!", -perm, /0400, -lname, "/var/log/* (deleted)", -printf, "%l\n"]
    expect_exit: [0, 1]
    timeout_seconds: 5
    fail_action: warn
  - name: nginx_runs
    type: process
    match: { cmdline: "^nginx: ", limit: 1000 }
    operation: count
    fail_action: warn
  - name: what_nginx_writes_without_a_name
    type: command
    when: checks.?nginx_runs.?count.orValue(0) > 0
    argv: [find, "${checks.nginx_runs.pids.map(p, '/proc/' + string(p) + '/fd')}", "!", -perm, /0400, -lname, "/* (deleted)", -printf, "%l\n"]
    expect_exit: [0, 1]
    timeout_seconds: 5
    fail_action: warn

steps:
  - name: let_the_hosts_logger_open_new_files
    type: command
    when: checks.?what_it_writes_without_a_name.?stdout.orValue('') != ''
    argv: [systemctl, kill, --signal=HUP, --kill-who=main, rsyslog.service]
    timeout_seconds: 10
    fail_action: warn
    reason: As after each rotation. It would go on writing where nobody can read it.
  - name: let_nginx_open_new_files
    type: process
    when: checks.?what_nginx_writes_without_a_name.?stdout.orValue('') != ''
    match: { cmdline: "^nginx: master process ", limit: 100 }
    operation: signal
    signal: USR1
    grace: 100ms
    fail_action: warn
    reason: As after each rotation; its settings and its clients are left as they are.
  - name: let_the_service_reopen_its_logs
    type: systemd_unit
    when: params.unit != ''
    unit: ${params.unit}
    operation: reload
    timeout_seconds: 60
    fail_action: warn
    reason: A service that can't be reloaded keeps its handle; its file is emptied all the same.
  - name: let_it_reopen
    type: wait
    when: params.unit != ''
    duration: 1s
  - name: empty_deleted_logs
    type: command
    argv: [find, /proc, -mindepth, "3", -maxdepth, "3", -path, "/proc/[0-9]*/fd/*", "!", -perm, /0400, -lname, "${params.mount == '/' ? '' : params.mount}/*", "${params.logs}", -exec, truncate, --no-create, "--size=0", "{}", ";"]
    expect_exit: [0, 1]
    timeout: 1m
    fail_action: escalate
    reason: Nobody can read them by name any more, and whoever appends goes on at the new end.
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
    path: "${params.mount == '/' ? '' : params.mount}/*"
    operation: stat
    expect: result.used_percent < 95.0
    retries: 5
    retry_delay: 1s
    hold: 1s
    fail_action: escalate
    reason: If it is still full, something else fills it.
  - name: it_still_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 5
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

no_rollback_reason: The files had no name any more; what was in them could not have been kept.
