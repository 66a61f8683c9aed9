metadata:
  name: mysql_relay_log_refetch
  version: "2.0.0"
  summary: Make a MariaDB replica fetch its damaged relay log again from the source.
  description: >
    A MariaDB replica stands still since its own relay log is torn or corrupted, as after a power cut or a crash:
    "Relay log read failure: Could not parse relay log event entry" (1594), "Replication event checksum verification
    failed while reading from a log file". The source still has all of it: lets the replica fetch anew what it has not
    applied yet, from the place that it had reached.
  tags: [mysql, mariadb, replication, replica, relay-log, crash]
  impact: change
  idempotent: true
  proof: linted
  services: [mysql, mariadb]
  aliases: [percona]
  not_when:
    - a duplicate key or a missing row stopped it, so that the data differ
    - the source has purged the binary log it needs
  signature:
    series:
      - { metric: mysql.replication_runs, direction: below }
      - { metric: check.state, direction: above }
      - { metric: "mysql_slave_status_slave_sql_running*", direction: below }
    logs:
      - "relay log read failure"
      - "could not parse relay log event"
      - "error reading relay log event"
      - "Last_(SQL_)?Errno: 1594"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://mariadb.com/kb/en/change-master-to/

parameters:
  connect: { type: text_list, from: service.mysql_connect, default: [], description: The client's options. }

target:
  mysql_connect: ${params.connect}

diagnose:
  - use: mysql_is_ready
  - name: relay_log_is_unreadable
    type: mysql_query
    query: SHOW REPLICA STATUS
    expect: result.rows.exists(r, r.Last_SQL_Errno == 1594)
    timeout: 3500ms
  - name: source_is_connected
    type: mysql_query
    query: SHOW REPLICA STATUS
    expect: "result.rows.exists(r, (has(r.Slave_IO_Running) ? r.Slave_IO_Running : r.Replica_IO_Running) == 'Yes')"
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - use: mysql_server
  - name: is_mariadb
    type: condition
    condition: checks.mysql_server.rows[0].is_mariadb == 1
    fail_action: escalate
    reason: MySQL's parallel workers may have applied events beyond the reported position.
  - name: status
    type: mysql_query
    query: SHOW REPLICA STATUS
    expect_rows: 1
    expect: >-
      result.rows.all(r, r.Last_SQL_Errno == 1594 && r.Slave_SQL_Running == 'No' &&
      r.Last_IO_Errno == 0 && r.Slave_IO_Running == 'Yes' && r.SQL_Delay == 0)
    fail_action: escalate
    reason: The relay log may be discarded only while the source is connected, and not on a delayed replica.
  - name: source_still_has_the_events
    type: condition
    condition: checks.status.rows[0].Relay_Master_Log_File == checks.status.rows[0].Master_Log_File
    fail_action: escalate
    reason: The source may have purged an older binary log, which would leave the relay log as the only copy.

steps:
  - { name: stop_replica, type: mysql_query, writes: true, query: STOP REPLICA, timeout: 60s }
  - name: rewind_to_applied_position
    type: mysql_query
    when: checks.status.rows[0].Using_Gtid == 'No'
    writes: true
    query: CHANGE MASTER TO MASTER_LOG_FILE = ?, MASTER_LOG_POS = ?
    bind: ["${checks.status.rows[0].Relay_Master_Log_File}", "${checks.status.rows[0].Exec_Master_Log_Pos}"]
    reason: With GTIDs, the replica discards its relay log by itself when both threads start.
  - { name: start_replica, type: mysql_query, writes: true, query: START REPLICA }

verification:
  - { use: mysql_replica_runs, hold: 2s }

rollback:
  - { name: resume_receiving, type: mysql_query, writes: true, query: START REPLICA IO_THREAD, undoes: stop_replica }
