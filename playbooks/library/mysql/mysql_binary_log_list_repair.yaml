metadata:
  name: mysql_binary_log_list_repair
  version: "1.0.1"
  description: >
    MySQL or MariaDB does not start any more since somebody deleted its binary logs by hand, with rm, to make room:
    "File './mysql-bin.000012' not found (Errcode: 2 "No such file or directory")", "Failed to open log", "Could not
    open log file", "Can't init tc log", "Aborting". Their list, mysql-bin.index, still names them. Takes out of the list
    what is gone, keeps the numbers going on, and starts the server. Tables are not touched.
  tags: [mysql, mariadb, binlog, index, deleted]
  impact: change
  idempotent: true
  services: [mysql, mariadb]
  aliases: [percona]
  not_when:
    - permission denied
    - no space left on device
    - the relay log of a replica is damaged
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: mysql_up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
    logs:
      - "can't init tc log"
      - "file '[^']*[.][0-9<*>]+' not found .*(errcode: 2\\b|no such file)"
      - "failed to open log .*errno 2\\b"
      - "can't connect to (local |MySQL |MariaDB )?(server|MySQL|MariaDB)"
      - "unit (mysql|mariadb).* failed"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 12m
  references:
    - https://mariadb.com/kb/en/using-and-maintaining-the-binary-log/
    - https://dev.mysql.com/doc/refman/8.4/en/purge-binary-logs.html

parameters:
  owner:
    type: text
    description: The user that the server runs as.
    from: service.user
    default: mysql
    pattern: "[a-z_][a-z0-9_-]*"
  where_they_are:
    type: text
    description: An awk program that reads the server's options and prints the directory of its data and that of its binary logs.
    default: >-
      { sub(/^--(loose[-_])?/, ""); at = index($0, "="); name = at ? substr($0, 1, at - 1) : $0; gsub(/_/, "-", name);
      said[name] = at ? substr($0, at + 1) : "" }
      END { data = said["datadir"] == "" ? "/var/lib/mysql" : said["datadir"]; sub(/\/+$/, "", data);
      logs = said["log-bin"] ~ /^\// ? said["log-bin"] : data "/x"; sub(/\/+[^\/]*$/, "", logs);
      if (said["log-bin-index"] == "" && (data logs) ~ /^[A-Za-z0-9_.@\/-]+$/) print data " " logs }
  what_is_gone:
    type: text
    description: An awk program that prints the last file of a list if that is gone.
    default: >-
      { file = $0; if ((getline line < file) >= 0) { close(file); gone = "" } else gone = file }
      END { if (gone ~ /^[A-Za-z0-9_.@\/-]+[.][0-9][0-9][0-9][0-9][0-9][0-9]+$/) printf "%s", gone }
  what_is_there:
    type: text
    description: An awk program that writes those files of a list that are there into another.
    default: >-
      BEGIN { printf "" > out } { file = $0; if (file != last && (getline line < file) >= 0) { close(file); print $0 > out } }

diagnose:
  - name: it_misses_a_binary_log
    type: command
    when: has(service.unit)
    argv: [find, /, -maxdepth, "0",
      -exec, journalctl, --unit, "${service.unit}", --lines=60, --reverse, --since=-15min, --output=cat, --quiet, --no-pager, ";", ",",
      -exec, tail, "--lines=40", "${service.?log_path.orValue('/var/log/mysql/error.log')}", ";"]
    expect_exit: [0, 1]
    expect: "result.stdout.matches(\"(?i)file '[^'\\n]*[.][0-9]{6,}' not found .errcode: 2\\\\b\") && result.stdout.contains(\"Can't init tc log\")"
    timeout: 3500ms
  - name: it_does_not_run
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: result.active_state in ['failed', 'inactive'] || result.sub_state.startsWith('auto-restart')

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: it_is_the_host_s_own_server
    type: condition
    condition: "service.?unit.orValue('') in ['mariadb.service', 'mysql.service', 'mysqld.service']"
    fail_action: escalate
    reason: Where another instance keeps its logs is not known.
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: it_does_not_run_now
    type: systemd_unit
    unit: ${service.unit}
    expect: result.active_state == 'failed' || result.sub_state.startsWith('auto-restart')
    timeout_seconds: 10
    retries: 5
    reason: What runs misses nothing, and what is inactive was stopped by somebody.
  - name: nobody_keeps_it_down
    type: systemd_unit
    unit: ${service.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run, and on a standby it has to stay down.
  - name: its_options
    type: command
    argv: [my_print_defaults, "--mysqld"]
    expect: "!result.stdout.matches('(?mi)^--(loose[-_])?wsrep[-_]cluster[-_]address=[^a-z0-9]*gcomm://[^a-z0-9]*$')"
    timeout_seconds: 10
    fail_action: escalate
    reason: With an empty address a node of Galera begins a cluster of its own, beside the one that there is.
  - name: where_they_are
    type: command
    argv: [awk, "${params.where_they_are}"]
    stdin: ${checks.its_options.stdout}
    expect: result.stdout.trim().matches('^/[^ ]+ /[^ ]+$')
    timeout_seconds: 5
    fail_action: escalate
  - name: data_directory
    type: command
    argv: [awk, "{ printf \"%s\", $1 }"]
    stdin: ${checks.where_they_are.stdout}
    timeout_seconds: 5
  - name: log_directory
    type: command
    argv: [awk, "{ printf \"%s\", $2 }"]
    stdin: ${checks.where_they_are.stdout}
    timeout_seconds: 5
  - name: their_list
    type: command
    argv: [find, "${checks.log_directory.stdout}", -maxdepth, "1", -type, f, -name, "*.index", "!", -name, "*relay*", -user, "${params.owner}", -size, "+0", -print]
    expect: result.stdout.trim().matches('^/[A-Za-z0-9_.@/-]+$')
    timeout_seconds: 10
    fail_action: escalate
    reason: Of several lists a person has to say which is the server's.
  - name: the_last_that_is_gone
    type: command
    argv: [runuser, -u, "${params.owner}", --, awk, "${params.what_is_gone}", "${checks.their_list.stdout.trim()}"]
    cwd: ${checks.data_directory.stdout}
    expect: >-
      result.stdout.startsWith(checks.log_directory.stdout + '/') ||
      result.stdout.matches('^[.]/[^/]+$') && checks.log_directory.stdout == checks.data_directory.stdout
    timeout_seconds: 20
    fail_action: escalate
    reason: The list and the logs lie in one directory, so that no missing disk looks like deleted files.
  - name: it_noted_its_position_as_it_ended
    type: command
    argv: [find, "${checks.log_directory.stdout}", -maxdepth, "1", -type, f, -name, "*.state", -user, "${params.owner}", -print, -quit]
    expect: result.stdout != ''
    timeout_seconds: 10
    fail_action: escalate
    reason: After a crash only the logs that are gone knew the last GTID. It would count from an old one again, and replicas
      would leave out what is written until it has caught up with them.
  - name: nobody_copies_its_data
    type: command
    argv: [find, /proc, -mindepth, "3", -maxdepth, "3", -path, "/proc/[0-9]*/fd/*", "(", -lname, "${checks.data_directory.stdout}/*",
      -o, -lname, "${checks.log_directory.stdout}/*", ")", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: Whoever has its files in hand may be bringing the logs back.

steps:
  - name: keep_the_old_list
    type: command
    argv: [runuser, -u, "${params.owner}", --, cp, --no-target-directory, --remove-destination, "${checks.their_list.stdout.trim()}", "${checks.their_list.stdout.trim()}.old"]
    timeout_seconds: 10
    fail_action: escalate
  # The next log gets the number after the highest that lies there. Begun anew at 1, replicas would read the wrong one.
  - name: let_the_numbers_go_on
    type: command
    argv: [runuser, -u, "${params.owner}", --, touch, "${checks.the_last_that_is_gone.stdout}"]
    cwd: ${checks.data_directory.stdout}
    timeout_seconds: 10
    fail_action: escalate
  - name: name_only_what_is_there
    type: command
    argv: [runuser, -u, "${params.owner}", --, awk, -v, "out=${checks.their_list.stdout.trim()}", -v, "last=${checks.the_last_that_is_gone.stdout}",
      "${params.what_is_there}", "${checks.their_list.stdout.trim()}.old"]
    cwd: ${checks.data_directory.stdout}
    timeout_seconds: 20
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
    expect_state: active
    timeout: 5m
    fail_action: escalate
    reason: Where a transaction was being written to a log that is gone, the server says so and a person decides.
  - name: remove_the_empty_file
    type: command
    argv: [runuser, -u, "${params.owner}", --, find, "${checks.the_last_that_is_gone.stdout}", -maxdepth, "0", -type, f, -empty, -delete]
    cwd: ${checks.data_directory.stdout}
    timeout_seconds: 10
    fail_action: warn

verification:
  - name: it_stays_up
    type: systemd_unit
    unit: ${service.unit}
    expect_state: active
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: it_answers_again
    type: command
    argv: ["${service.?mysql_admin.orValue('mysqladmin')}", "${has(service.mysql_connect) ? service.mysql_connect : ['--connect-timeout=3']}", ping]
    timeout_seconds: 10
    retries: 30
    retry_delay: 1s
    fail_action: escalate
  - name: test_application_health
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 10
    retry_delay: 500ms

no_rollback_reason: The old list lies beside the new one, and what it names besides is gone.
