metadata:
  name: mysql_system_tables_upgrade
  version: "2.0.0"
  summary: Upgrade MariaDB system tables that belong to an older version.
  description: >
    MariaDB or MySQL can't use its own tables, since they are those of another version: "Column count of mysql.proc is
    wrong. Expected 21, found 20", "Incorrect definition of table mysql.column_stats", "Cannot load from mysql.event",
    "Please use mariadb-upgrade to fix this error". Procedures, functions, events or accounts fail, and ordinary
    queries work. A dump of all databases of an older server was restored, or an upgrade broke off. Runs
    mariadb-upgrade for the system's tables, as each upgrade does; nobody else's tables are touched, and the server
    runs on.
  tags: [mysql, mariadb, upgrade, system-tables, procedures]
  impact: change
  idempotent: true
  proof: linted
  services: [mysql, mariadb]
  aliases: [percona]
  not_when:
    - a table of an application is marked as crashed
    - the server does not start
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: log.errors, direction: above }
    logs:
      - "column count of mysql\\.[a-z_]+ is wrong"
      - "column count of mysql\\.[a-z_]+ is wrong.*the table is probably corrupted"
      - "(incorrect definition of table|cannot load from) mysql\\."
      - "please (use|run) (mysql|mariadb)[-_]upgrade"
  max_route: ask
  scope: service
  max_duration: 10m
  references:
    - https://mariadb.com/kb/en/mariadb-upgrade/
    - https://dev.mysql.com/doc/refman/8.4/en/mysql-upgrade.html

parameters:
  connect:
    type: text_list
    description: The client's options.
    from: >-
      has(service.mysql_connect) ? service.mysql_connect : service.?port.orValue(3306) == 3306 ? [] :
      ['--protocol=TCP', '--host=' + service.?host.orValue('127.0.0.1'), '--port=' + string(service.port)]
    default: []
  columns: { obsolete: true }

# The list is never empty, so that the queries reach the same server as mariadb-upgrade.
target:
  mysql_connect: ${params.connect + ['--connect-timeout=3']}

diagnose:
  - name: system_tables_are_outdated
    type: mysql_query
    query: >
      SELECT ? AS is_reported, VERSION() LIKE '%MariaDB%' AND NOT (
        SUM(table_name = 'proc') = 21 AND SUM(table_name = 'event') = 22 AND SUM(table_name = 'column_stats') = 11
      ) AS is_outdated
      FROM information_schema.columns WHERE table_schema = 'mysql'
    bind:
      - >-
        ${incident.events.exists(e,
        e.message.matches('(?i)(column count of|incorrect definition of table|cannot load from) mysql[.]'))}
    expect: "result.rows[0].is_reported == 0 ? false : result.rows[0].is_outdated == 1 ? true : null"
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: server_reports_outdated_tables
    type: condition
    condition: >-
      incident.events.exists(e, e.message.matches(
      '(?i)(column count of|incorrect definition of table|cannot load from) mysql[.]|please (use|run) \\w+[-_]upgrade'))
    fail_action: escalate
  - name: no_upgrade_or_restore_is_running
    type: process
    match:
      cmdline: ^([^ ]*/)?((mysql|mariadb)(dump|import|-dump|-import|-upgrade|_upgrade|-check|check)|dpkg)( |$)
    expect: result.count == 0
    fail_action: wait
    max_wait: 60s
  - use: mysql_server
  - name: is_mariadb
    type: condition
    condition: checks.mysql_server.rows[0].is_mariadb == 1
    fail_action: escalate
    reason: MySQL 8 upgrades its system tables when it starts.

steps:
  - name: upgrade_system_tables
    type: command
    argv: [mariadb-upgrade, "${params.connect}", --force, --upgrade-system-tables]
    timeout: 5m

verification:
  - name: procedures_are_readable
    type: mysql_query
    query: SHOW PROCEDURE STATUS WHERE Db = 'mysql'
    retries: 5
  - { use: check_passes, retry_delay: 5s }

no_rollback_reason: mariadb-upgrade has no downgrade. It adds the columns and privileges that this version needs.
