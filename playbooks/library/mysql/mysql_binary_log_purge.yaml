metadata:
  name: mysql_binary_log_purge
  version: "1.0.5"
  description: >
    The binary logs of MySQL or MariaDB fill the disk: files like mysql-bin.000123 or binlog.000123
    pile up because they never expire, "Disk is full writing './mysql-bin'" or "errno: 28" is
    logged and commits wait for space. After a person agreed it purges binary logs older than a
    limit with PURGE BINARY LOGS, never a file by hand; replicas that are connected keep what they
    still need.
  tags: [mysql, mariadb, disk, binlog]
  impact: change
  idempotent: true
  services: [mysql, mariadb]
  not_when:
    - a replica is away and still needs the old files
    - point-in-time recovery has not saved them yet
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: check.state, direction: above }
      - { metric: "mysql_binlog_size_bytes*", direction: above }
      - { metric: "mysql_binlog_files*", direction: above }
    logs:
      - "disk is full writing '.*bin"
      - "(mysql|mariadb)?-?bin(log)?[.][0-9]{6}.*(no space left|errno: 28|Errcode: 28)"
      - "binary logs? .*(disk|space|full)"
  max_route: ask
  scope: service
  max_duration: 10m
  references:
    - https://mariadb.com/kb/en/purge-binary-logs/
    - https://dev.mysql.com/doc/refman/8.4/en/purge-binary-logs.html

parameters:
  connect:
    type: text_list
    description: How the client reaches the server, as a user that may see and end all sessions.
    from: >-
      has(service.mysql_connect) ? service.mysql_connect : ['--connect-timeout=3'] + (service.?port.orValue(3306) != 3306 &&
      (service.?software.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)(mysql|mariadb|percona)') ?
      ['--protocol=TCP', '--host=' + service.?host.orValue('127.0.0.1'), '--port=' + string(service.port)] : [])
    default: ["--connect-timeout=3"]
  keep:
    type: duration
    description: Binary logs younger than this are kept.
    default: 24h
    min: 1
    max: 31536000

diagnose:
  - name: what_takes_the_space_may_be_a_databases
    type: condition
    when: incident.metric.startsWith('system.disk') && size(incident.top_consumers) > 0 && incident.top_consumers[0].name.startsWith('/')
    condition: "incident.top_consumers[0].name.matches('(?i)(sql|maria|percona|data|db|bin-?log)')"
    reason: Where the most lies elsewhere, as in the system's logs, binary logs are not what fills the disk.
  - name: it_writes_binary_logs
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", --connect-timeout=1, "--batch", "--skip-column-names", "--execute", "SELECT @@log_bin"]
    expect: "result.stdout.startsWith('0') ? false : null"
    timeout: 3500ms
    reason: One that writes none warns at each start that their settings have no effect.
  - name: there_are_many_binary_logs
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", --connect-timeout=1, "--batch", "--skip-column-names", "--execute", "SHOW BINARY LOGS"]
    expect: result.stdout.size() > 200
    weight: weak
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
  - name: incident_is_grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: it_answers
    type: command
    argv: ["${service.?mysql_admin.orValue('mysqladmin')}", "${params.connect}", ping]
    expect: result.stdout.contains('alive')
    timeout_seconds: 10
    retries: 10
    retry_delay: 1s
    fail_action: escalate
    reason: While every slot is taken one more is kept for an administrator; it may be in use for a moment.
  - name: binary_logs_before
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "SHOW BINARY LOGS"]
    timeout_seconds: 20

steps:
  - name: purge_old_binary_logs
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "PURGE BINARY LOGS BEFORE NOW() - INTERVAL ${params.keep} SECOND"]
    timeout_seconds: 300
    fail_action: escalate

verification:
  - name: there_are_fewer
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "SHOW BINARY LOGS"]
    expect: result.stdout.size() < checks.binary_logs_before.stdout.size()
    timeout_seconds: 20
    retries: 3
  - name: a_write_succeeds
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "CREATE TEMPORARY TABLE mysql.hale_write_probe (n INT) ENGINE=InnoDB; INSERT INTO mysql.hale_write_probe VALUES (1)"]
    timeout_seconds: 30
    retries: 3
    reason: A temporary table of this session alone.

no_rollback_reason: Purged binary logs are gone; that is why a person is asked.
