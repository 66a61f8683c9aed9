metadata:
  name: mysql_binary_log_purge
  version: "2.0.0"
  summary: Purge old MySQL or MariaDB binary logs that fill the disk.
  description: >
    The binary logs of MySQL or MariaDB fill the disk: files like mysql-bin.000123 or binlog.000123 pile up because
    they never expire, "Disk is full writing './mysql-bin'" or "errno: 28" is logged and commits wait for space. After
    a person agreed it purges binary logs older than a limit with PURGE BINARY LOGS, never a file by hand; replicas
    that are connected keep what they still need.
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
  keep: { type: duration, default: 24h, min: 1, max: 31536000, description: Newer binary logs are kept. }
  connect: { type: text_list, from: service.mysql_connect, default: [], description: The client's options. }

target:
  mysql_connect: ${params.connect}

diagnose:
  - name: largest_directory_may_hold_them
    type: condition
    when: >-
      incident.metric.startsWith('system.disk') && size(incident.top_consumers) > 0 &&
      incident.top_consumers[0].name.startsWith('/')
    condition: incident.top_consumers[0].name.matches('(?i)(sql|maria|percona|data|db|bin-?log)')
  - name: binary_log_is_enabled
    type: mysql_query
    query: SELECT @@log_bin AS enabled
    expect: "result.rows[0].enabled == 0 ? false : null"
    timeout: 3500ms
  - name: has_many_binary_logs
    type: mysql_query
    weight: weak
    query: SHOW BINARY LOGS
    expect: result.row_count >= 8
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - use: mysql_server
  - { name: logs_before, type: mysql_query, query: SHOW BINARY LOGS }

steps:
  - name: purge_old_logs
    type: mysql_query
    writes: true
    query: PURGE BINARY LOGS BEFORE NOW() - INTERVAL ? SECOND
    bind: ["${params.keep}"]
    timeout: 5m

verification:
  - name: oldest_log_is_gone
    type: mysql_query
    query: SHOW BINARY LOGS
    expect: result.rows[0].Log_name != checks.logs_before.rows[0].Log_name
    retries: 3
  - use: check_passes

no_rollback_reason: Purged binary logs cannot be restored.
