metadata:
  name: mysql_query_log_off
  version: "1.0.1"
  description: >
    The query log of MySQL or MariaDB fills the disk: somebody switched general_log on to look for a
    slow or strange query and left it on, and the log of all queries, queries.log, general.log,
    query.log or HOST.log in the server's directory, grows by gigabytes. Switches it off again and cuts
    it to its last megabytes. One that the configuration asks for is left alone.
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
  connect:
    type: text_list
    description: How the client reaches the server, as a user that may change its settings.
    from: >-
      has(service.mysql_connect) ? service.mysql_connect : ['--connect-timeout=3'] + (service.?port.orValue(3306) != 3306 &&
      (service.?software.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)(mysql|mariadb|percona)') ?
      ['--protocol=TCP', '--host=' + service.?host.orValue('127.0.0.1'), '--port=' + string(service.port)] : [])
    default: ["--connect-timeout=3"]
  where_it_writes:
    type: text
    description: A query for the file that all queries are written to; nothing where they are not.
    default: >-
      SELECT IF(@@global.general_log = 1 AND FIND_IN_SET('FILE', @@global.log_output),
      IF(@@global.general_log_file LIKE '/%', @@global.general_log_file, CONCAT(@@datadir, @@global.general_log_file)), '')

diagnose:
  - name: all_queries_are_logged
    measures: true
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "${params.where_it_writes}"]
    expect_exit: [0, 1]
    expect: "result.exit == 0 ? result.stdout.startsWith('/') : result.stderr.matches('ERROR 200[23] ') ? false : result.inconclusive"
    timeout: 3500ms
    reason: Where no server can be reached none can be told to stop writing.
  - name: its_configuration_does_not_ask_for_it
    type: command
    argv: [my_print_defaults, "--mysqld"]
    expect: "result.stdout.matches('(?m)^--(loose[-_])?(general[-_]log(=(1|on|ON|true|TRUE))?|log(=.*)?)$') ? false : null"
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
    condition: incident.severity in ['warning', 'critical']
  - name: where_the_log_is
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "${params.where_it_writes}"]
    expect: result.stdout.startsWith('/')
    timeout_seconds: 10
    reason: Where it is off nothing is to be done.
  - name: somebody_switched_it_on_by_hand
    type: command
    argv: [my_print_defaults, "--mysqld"]
    expect: "!result.stdout.matches('(?m)^--(loose[-_])?(general[-_]log(=(1|on|ON|true|TRUE))?|log(=.*)?)$')"
    timeout_seconds: 10
    fail_action: escalate
    reason: What the configuration asks for may be kept to prove who asked what.
  - name: it_lies_on_the_full_disk
    type: command
    when: has(incident.labels.mount)
    argv: [stat, "--format=%m", "${checks.where_the_log_is.stdout.trim()}"]
    expect: result.stdout.trim() == incident.labels.mount
    timeout_seconds: 10
    fail_action: escalate
  - name: it_is_large
    type: file
    path: ${checks.where_the_log_is.stdout.trim()}
    operation: stat
    min_bytes: 64MiB
    expect: result.count == 1 && result.used_percent >= 85.0
    fail_action: wait
    max_wait_seconds: 60
    reason: While there is room, whoever looks for a query may go on.
  - name: nobody_reads_it
    type: command
    argv: [fuser, "${checks.where_the_log_is.stdout.trim()}"]
    expect_exit: [0, 1]
    expect: "!result.stdout.trim().matches('[0-9]\\\\s+[0-9]')"
    timeout_seconds: 10
    fail_action: escalate
    reason: Whoever looks at it just now still needs it.

steps:
  - name: switch_it_off
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "SET GLOBAL general_log = 0"]
    timeout_seconds: 20
    fail_action: escalate
  - name: keep_its_end
    type: file
    path: ${checks.where_the_log_is.stdout.trim()}
    operation: truncate
    keep_bytes: 16MiB
    min_bytes: 64MiB
    timeout: 2m
    fail_action: escalate

verification:
  - name: it_is_off
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "SELECT @@global.general_log"]
    expect: result.stdout.startsWith('0')
    timeout_seconds: 10
  - name: disk_has_room
    type: file
    path: ${checks.where_the_log_is.stdout.trim()}
    operation: stat
    expect: result.used_percent < 95.0
    fail_action: escalate
    reason: If it is still full, something else fills it.

no_rollback_reason: Whoever still looks for a query switches the log on again; what was cut off it is gone.
