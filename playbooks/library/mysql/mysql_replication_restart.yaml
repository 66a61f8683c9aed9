metadata:
  name: mysql_replication_restart
  version: "2.0.0"
  summary: Start the threads of a MySQL or MariaDB replica that stopped on a transient error.
  description: >
    A MySQL or MariaDB replica has stopped replicating: Slave_IO_Running or Slave_SQL_Running (Replica_IO_Running,
    Replica_SQL_Running) is No, Seconds_Behind_Master is NULL or grows, its threads were stopped or gave up after a
    passing error such as a lost connection, a deadlock (1213) or a lock wait timeout (1205). Starts the replica's
    threads again and checks that both run and that it catches up. Errors about the data itself are handed over.
  tags: [mysql, mariadb, replication, replica, lag]
  impact: change
  idempotent: true
  proof: proven
  services: [mysql, mariadb]
  aliases: [percona]
  not_when:
    - a duplicate key or a missing row stopped it, so that the data differ
    - the source has purged the binary log it needs
    - both threads run and the replica is only slow
  signature:
    series:
      - { metric: mysql.replication_runs, direction: below }
      - { metric: check.state, direction: above }
      - { metric: "mysql_slave_status_slave_sql_running*", direction: below }
      - { metric: "mysql_slave_status_slave_io_running*", direction: below }
      - { metric: "mysql_slave_status_seconds_behind_master*", direction: above }
    logs:
      - "(slave|replica)_(io|sql)_running: (no|connecting)"
      - "(slave|replica) (SQL|I/O) thread.*(exit|stopped|killed|not running|aborted)"
      - "replica(tion)? (is |has )?(not running|stopped)"
      - "error reconnecting to master"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://mariadb.com/kb/en/start-replica/
    - https://dev.mysql.com/doc/refman/8.4/en/start-replica.html

parameters:
  connect: { type: text_list, from: service.mysql_connect, default: [], description: The client's options. }

target:
  mysql_connect: ${params.connect}

diagnose:
  - name: thread_is_down
    type: mysql_query
    measures: true
    query: SHOW REPLICA STATUS
    expect: >-
      result.rows.exists(r, (has(r.Slave_IO_Running) ? [r.Slave_IO_Running, r.Slave_SQL_Running] :
      [r.Replica_IO_Running, r.Replica_SQL_Running]) != ['Yes', 'Yes'])
    timeout: 3500ms
  - use: mysql_replica_error_is_transient
  - name: applier_is_not_paused
    type: mysql_query
    query: SHOW REPLICA STATUS
    expect: >-
      result.rows.all(r, r.Last_SQL_Errno != 0 || (has(r.Slave_IO_Running) ?
      [r.Slave_IO_Running, r.Slave_SQL_Running] : [r.Replica_IO_Running, r.Replica_SQL_Running]) != ['Yes', 'No'])
    timeout: 3500ms
    reason: An operator who stops only the applier may be keeping a mistake on the source from reaching this replica.

pre_execution_checks:
  - use: severity_warrants_action
  - { name: status, type: mysql_query, query: SHOW REPLICA STATUS, expect_rows: 1, retries: 10, fail_action: escalate }
  - name: replica
    type: value
    values:
      row: checks.status.rows[0]
      io: "has(result.row.Slave_IO_Running) ? result.row.Slave_IO_Running : result.row.Replica_IO_Running"
      sql: "has(result.row.Slave_SQL_Running) ? result.row.Slave_SQL_Running : result.row.Replica_SQL_Running"
      host: "has(result.row.Master_Host) ? result.row.Master_Host : result.row.Source_Host"
      port: "has(result.row.Master_Port) ? result.row.Master_Port : result.row.Source_Port"
      io_was_stopped: result.io == 'No' && result.row.Last_IO_Errno == 0
      sql_was_stopped: result.sql == 'No' && result.row.Last_SQL_Errno == 0
    expect: result.io != 'Yes' || result.sql != 'Yes'
  - { use: mysql_replica_error_is_transient, name: error_is_still_transient }
  - name: is_not_a_stopped_delayed_replica
    type: condition
    condition: "!checks.replica.sql_was_stopped || checks.replica.row.SQL_Delay == 0"
    fail_action: escalate
    reason: It may hold the last copy of data that was deleted on the source.
  - name: source_responds
    type: command
    argv:
      - ${service.?mysql_admin.orValue('mysqladmin')}
      - --no-defaults
      - --protocol=TCP
      - --host=${checks.replica.host}
      - --port=${checks.replica.port}
      - --connect-timeout=2
      - ping
    expect_exit: [0, 1]
    expect: "!result.stderr.matches('(?i)(can.t connect|unknown .*host|error: .*(2002|2003|2005))')"
    timeout: 10s
    fail_action: wait
    max_wait: 30s

steps:
  - name: start_stopped_threads
    type: mysql_query
    when: checks.replica.io_was_stopped || checks.replica.sql_was_stopped
    reverses: replication was stopped
    writes: true
    query: START REPLICA
    reason: A thread that is down without an error was stopped on request.
  - name: stop_connecting_thread
    type: mysql_query
    when: checks.replica.io == 'Connecting'
    writes: true
    query: STOP REPLICA IO_THREAD
    timeout: 60s
    reason: It would otherwise wait for its next retry.
  - { name: start_threads, type: mysql_query, writes: true, query: START REPLICA, retries: 3 }

verification:
  - { use: mysql_replica_runs, hold: 2s }
  - name: replica_catches_up
    type: mysql_query
    query: SHOW REPLICA STATUS
    expect: "result.rows.all(r, (has(r.Master_Host) ? r.Seconds_Behind_Master : r.Seconds_Behind_Source) < 100)"
    retries: 60
    retry_delay: 2s
    fail_action: warn
    reason: After a long stop, catching up can take longer than the run.

no_rollback_reason: Events that the replica has applied cannot be undone.
