metadata:
  name: mysql_relay_log_refetch
  version: "1.2.0"
  description: >
    A MariaDB replica stands still since its own relay log is torn or corrupted, as after a power cut or a
    crash: "Relay log read failure: Could not parse relay log event entry" (1594), "Replication event
    checksum verification failed while reading from a log file". The source still has all of it: lets the
    replica fetch anew what it has not applied yet, from the place that it had reached.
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
  connect:
    type: text_list
    description: How the client reaches the server, as a user that may see and end all sessions.
    from: >-
      has(service.mysql_connect) ? service.mysql_connect : ['--connect-timeout=3'] + (service.?port.orValue(3306) != 3306 &&
      (service.?software.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)(mysql|mariadb|percona)') ?
      ['--protocol=TCP', '--host=' + service.?host.orValue('127.0.0.1'), '--port=' + string(service.port)] : [])
    default: ["--connect-timeout=3"]

diagnose:
  - name: its_relay_log_can_not_be_read
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--execute", "SHOW REPLICA STATUS\\G"]
    expect_exit: [0, 1]
    expect: >-
      result.stderr.matches('ERROR 200[23] ') ? false : result.exit != 0 ? result.inconclusive : result.stdout.matches('Last_SQL_Errno:\\s*1594\\s')
    timeout: 3500ms
  - name: its_source_still_sends
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--execute", "SHOW REPLICA STATUS\\G"]
    expect_exit: [0, 1]
    expect: >-
      result.exit != 0 ? result.inconclusive : result.stdout.matches('(Slave|Replica)_IO_Running:\\s*Yes')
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
  - name: it_is_mariadb
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "SELECT VERSION()"]
    expect: result.stdout.contains('MariaDB')
    timeout_seconds: 10
    fail_action: escalate
    reason: The workers of MySQL may have applied more than the place says that it tells.
  - name: how_it_stands
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--execute", "SHOW REPLICA STATUS\\G"]
    expect: >-
      result.stdout.matches('Last_SQL_Errno:\\s*1594\\s') && result.stdout.matches('(Slave|Replica)_SQL_Running:\\s*No') &&
      result.stdout.matches('(Slave|Replica)_IO_Running:\\s*Yes') && result.stdout.matches('Last_IO_Errno:\\s*0\\s') &&
      !result.stdout.matches('SQL_Delay:\\s*[1-9]')
    timeout_seconds: 10
    fail_action: escalate
    reason: What has been received is given up only while its source sends, and not where it is kept back on purpose.
  - name: file_that_is_received
    type: command
    argv: [awk, '$1 == "Master_Log_File:" { print $2 }']
    stdin: ${checks.how_it_stands.stdout}
    expect: "result.stdout.trim().matches('^[A-Za-z0-9_.-]+$')"
    timeout_seconds: 5
    fail_action: escalate
  - name: file_that_is_applied
    type: command
    argv: [awk, '$1 == "Relay_Master_Log_File:" { print $2 }']
    stdin: ${checks.how_it_stands.stdout}
    expect: result.stdout == checks.file_that_is_received.stdout
    timeout_seconds: 5
    fail_action: escalate
    reason: Its source may have purged what it sent long ago, and then the relay log is the last that has it.
  - name: place_that_is_applied
    type: command
    argv: [awk, '$1 == "Exec_Master_Log_Pos:" { print $2 }']
    stdin: ${checks.how_it_stands.stdout}
    expect: "result.stdout.trim().matches('^[0-9]+$')"
    timeout_seconds: 5
    fail_action: escalate

steps:
  # By its GTID a replica fetches anew whatever it has not applied whenever both threads start.
  - name: fetch_it_anew
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--execute",
      "${checks.how_it_stands.stdout.matches('Using_Gtid:[ ]*(Slave|Current)_Pos') ? 'STOP REPLICA; START REPLICA' :
      'STOP REPLICA; CHANGE MASTER TO MASTER_LOG_FILE=\"' + checks.file_that_is_applied.stdout.trim() + '\", MASTER_LOG_POS=' + checks.place_that_is_applied.stdout.trim() + '; START REPLICA'}"]
    timeout_seconds: 60
    fail_action: escalate

verification:
  - name: both_threads_run
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--execute", "SHOW REPLICA STATUS\\G"]
    expect: >-
      result.stdout.matches('(Slave|Replica)_IO_Running:\\s*Yes') &&
      result.stdout.matches('(Slave|Replica)_SQL_Running:\\s*Yes')
    timeout_seconds: 10
    retries: 20
    retry_delay: 500ms
    hold: 2s
    fail_action: escalate

no_rollback_reason: What was torn can't be read again, and its source has all of it.
