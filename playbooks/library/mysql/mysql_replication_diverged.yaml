metadata:
  name: mysql_replication_diverged
  version: "1.1.0"
  description: >
    A MySQL or MariaDB replica has stopped on an error about the data: "Duplicate entry" (1062),
    "Can't find record" (1032), HA_ERR_FOUND_DUPP_KEY, HA_ERR_KEY_NOT_FOUND, or its source has
    purged what it needs, "Got fatal error 1236 from master when reading data from binary log".
    Skipping the event would let the two differ silently; a person has to compare or rebuild the
    replica.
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
  connect:
    type: text_list
    description: How the client reaches the server, as a user that may see and end all sessions.
    from: >-
      has(service.mysql_connect) ? service.mysql_connect : ['--connect-timeout=3'] + (service.?port.orValue(3306) != 3306 &&
      (service.?software.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)(mysql|mariadb|percona)') ?
      ['--protocol=TCP', '--host=' + service.?host.orValue('127.0.0.1'), '--port=' + string(service.port)] : [])
    default: ["--connect-timeout=3"]

diagnose:
  - name: its_data_are_the_cause
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--execute", "SHOW REPLICA STATUS\\G"]
    expect_exit: [0, 1]
    expect: >-
      result.exit != 0 ? result.inconclusive :
      result.stdout.matches('Last_SQL_Errno:\\s*(1062|1032|1595|1396|1146|1054)\\s') ||
      result.stdout.matches('Last_IO_Errno:\\s*(1236|1595|1593|13114)\\s')
    timeout: 3500ms
