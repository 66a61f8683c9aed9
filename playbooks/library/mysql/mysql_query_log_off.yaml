metadata:
  name: mysql_query_log_off
  version: "2.0.0"
  summary: Turn off a MySQL or MariaDB general query log that fills the disk, and truncate it.
  description: >
    The query log of MySQL or MariaDB fills the disk: somebody switched general_log on to look for a slow or strange
    query and left it on, and the log of all queries, queries.log, general.log, query.log or HOST.log in the server's
    directory, grows by gigabytes. Switches it off again and cuts it to its last megabytes. One that the configuration
    asks for is left alone.
  tags: [mysql, mariadb, disk, general-log, query-log]
  impact: change
  idempotent: true
  proof: proven
  services: [mysql, mariadb]
  not_when:
    - binary logs fill the disk
    - tables and indexes fill the disk
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: check.state, direction: above }
    logs:
      - "\\.log [0-9.]+ [MG]B under \\S*/(mysql|mariadb)"
      - "general_?log.*(disk|space|full|large)"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://mariadb.com/kb/en/general-query-log/
    - https://dev.mysql.com/doc/refman/8.4/en/query-log.html

parameters:
  connect: { type: text_list, from: service.mysql_connect, default: [], description: The client's options. }
  where_it_writes: { obsolete: true }

target:
  mysql_connect: ${params.connect}

diagnose:
  - use: mysql_is_ready
  - name: general_log_is_on
    type: mysql_query
    measures: true
    query: SELECT @@global.general_log AND FIND_IN_SET('FILE', @@global.log_output) AS enabled
    expect: result.rows[0].enabled == 1
    timeout: 3500ms
  - name: log_is_not_configured
    type: command
    argv: [my_print_defaults, --mysqld]
    expect: "result.stdout.matches('(?mi)^--(loose[-_])?(general[-_]log(=(1|on|true))?|log(=.*)?)$') ? false : null"
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: log
    type: mysql_query
    query: >
      SELECT CONCAT(IF(@@global.general_log_file LIKE '/%', '', @@datadir), @@global.general_log_file) AS path
      FROM DUAL WHERE @@global.general_log AND FIND_IN_SET('FILE', @@global.log_output)
    expect_rows: 1
  - name: enabled_at_run_time
    type: command
    argv: [my_print_defaults, --mysqld]
    expect: "!result.stdout.matches('(?mi)^--(loose[-_])?(general[-_]log(=(1|on|true))?|log(=.*)?)$')"
    fail_action: escalate
    reason: A log that the configuration enables may be an audit trail.
  - name: log_is_on_full_disk
    type: command
    when: has(incident.labels.mount)
    argv: [stat, --format=%m, "${checks.log.rows[0].path}"]
    expect: result.stdout.trim() == incident.labels.mount
    fail_action: escalate
  - name: log_is_large
    type: file
    path: ${checks.log.rows[0].path}
    min_bytes: 64MiB
    expect: result.count == 1 && result.used_percent >= 85.0
    fail_action: wait
    max_wait: 60s
    reason: While the disk has space, the operator who enabled the log may keep it.
  - name: only_server_has_log_open
    type: inspect
    source: open_files
    where: item.path == checks.log.rows[0].path
    select: item.pid
    expect: size(result.items.distinct()) == 1
    fail_action: escalate
    reason: An operator who is reading the log still needs it.

steps:
  - { name: turn_off_log, type: mysql_query, writes: true, query: SET GLOBAL general_log = 0 }
  # Failures from here on escalate, because turning the log on again would fill the disk further.
  - name: truncate_log
    type: file
    operation: truncate
    path: ${checks.log.rows[0].path}
    min_bytes: 64MiB
    keep_bytes: 16MiB
    timeout: 2m
    fail_action: escalate

verification:
  - name: general_log_is_off
    type: mysql_query
    query: SELECT @@global.general_log AS enabled
    expect: result.rows[0].enabled == 0
    fail_action: escalate
  - name: disk_has_room
    type: file
    path: ${checks.log.rows[0].path}
    expect: result.used_percent < 95.0
    fail_action: escalate

no_rollback_reason: The truncated part of the log cannot be restored.
