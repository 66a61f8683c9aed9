metadata:
  name: mysql_replication_diverged
  version: "2.0.0"
  summary: Escalate when a MySQL or MariaDB replica stops on a data conflict or a purged log.
  description: >
    A MySQL or MariaDB replica has stopped on an error about the data: "Duplicate entry" (1062), "Can't find record"
    (1032), HA_ERR_FOUND_DUPP_KEY, HA_ERR_KEY_NOT_FOUND, or its source has purged what it needs, "Got fatal error 1236
    from master when reading data from binary log". Skipping the event would let the two differ silently; a person has
    to compare or rebuild the replica.
  tags: [mysql, mariadb, replication, replica, data-loss]
  impact: change
  idempotent: true
  services: [mysql, mariadb]
  not_when:
    - the threads were stopped without an error or lost their connection
  signature:
    series:
      - { metric: mysql.replication_runs, direction: below }
      - { metric: check.state, direction: above }
      - { metric: "mysql_slave_status_slave_sql_running*", direction: below }
    logs:
      - "Duplicate entry .* for key"
      - "Can't find record in"
      - "HA_ERR_(FOUND_DUPP_KEY|KEY_NOT_FOUND|END_OF_FILE)"
      - "fatal error 1236"
      - "Last_(SQL_|IO_)?Errno: (1062|1032|1236|1595|13114)"
  max_route: escalate
  references:
    - https://mariadb.com/kb/en/replica-io-thread-states/

parameters:
  connect: { type: text_list, from: service.mysql_connect, default: [], description: The client's options. }

target:
  mysql_connect: ${params.connect}

diagnose:
  - name: stopped_on_data_error
    type: mysql_query
    query: SHOW REPLICA STATUS
    expect: >-
      result.rows.exists(r, r.Last_SQL_Errno in [1032, 1054, 1062, 1146, 1396, 1595] ||
      r.Last_IO_Errno in [1236, 1593, 1595, 13114])
    timeout: 3500ms
