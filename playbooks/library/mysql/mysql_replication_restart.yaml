metadata:
  name: mysql_replication_restart
  version: "1.4.0"
  description: >
    A MySQL or MariaDB replica has stopped replicating: Slave_IO_Running or Slave_SQL_Running
    (Replica_IO_Running, Replica_SQL_Running) is No, Seconds_Behind_Master is NULL or grows, its
    threads were stopped or gave up after a passing error such as a lost connection, a deadlock
    (1213) or a lock wait timeout (1205). Starts the replica's threads again and checks that both
    run and that it catches up. Errors about the data itself are handed over.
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
  connect:
    type: text_list
    description: How the client reaches the server, as a user that may see and end all sessions.
    from: >-
      has(service.mysql_connect) ? service.mysql_connect : ['--connect-timeout=3'] + (service.?port.orValue(3306) != 3306 &&
      (service.?software.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)(mysql|mariadb|percona)') ?
      ['--protocol=TCP', '--host=' + service.?host.orValue('127.0.0.1'), '--port=' + string(service.port)] : [])
    default: ["--connect-timeout=3"]

diagnose:
  - name: a_thread_does_not_run
    measures: true
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--execute", "SHOW REPLICA STATUS\\G"]
    expect_exit: [0, 1]
    expect: >-
      result.exit != 0 ? result.inconclusive : result.stdout.matches('(Slave|Replica)_(IO|SQL)_Running:\\s*(No|Connecting)')
    timeout: 3500ms
  - name: its_data_are_not_the_cause
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--execute", "SHOW REPLICA STATUS\\G"]
    expect_exit: [0, 1]
    expect: >-
      result.exit != 0 ? result.inconclusive :
      result.stdout.matches('Last_SQL_Errno:\\s*(0|1205|1213|1158|1159|1160|1161|2006|2013)\\s') &&
      result.stdout.matches('Last_IO_Errno:\\s*(0|1040|1158|1159|1160|1161|2002|2003|2005|2006|2013|2055)\\s')
    timeout: 3500ms
  # A replica that only receives, or lags on purpose, and has stopped without an error was told to: it keeps
  # what the primary has lost by mistake.
  - name: nobody_keeps_it_from_a_mistake
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--execute", "SHOW REPLICA STATUS\\G"]
    expect_exit: [0, 1]
    expect: >-
      result.exit != 0 ? result.inconclusive :
      !(result.stdout.matches('(Slave|Replica)_SQL_Running:\\s*No') && result.stdout.matches('Last_SQL_Errno:\\s*0\\s')) ||
      result.stdout.matches('(Slave|Replica)_IO_Running:\\s*No') && !result.stdout.matches('SQL_Delay:\\s*[1-9]')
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
  - name: a_thread_is_still_down
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--execute", "SHOW REPLICA STATUS\\G"]
    expect: result.stdout.matches('(Slave|Replica)_(IO|SQL)_Running:\\s*(No|Connecting)')
    timeout_seconds: 10
    reason: A replica whose threads run is left alone.
  - name: it_was_a_passing_error
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--execute", "SHOW REPLICA STATUS\\G"]
    expect: >-
      result.stdout.matches('Last_SQL_Errno:\\s*(0|1205|1213|1158|1159|1160|1161|2006|2013)\\s') &&
      result.stdout.matches('Last_IO_Errno:\\s*(0|1040|1158|1159|1160|1161|2002|2003|2005|2006|2013|2055)\\s')
    timeout_seconds: 10
    fail_action: escalate
    reason: Skipping an error about the data would let the replica differ without a word.
  - name: where_its_source_is
    type: command
    argv: [expr, "${checks.a_thread_is_still_down.stdout}", ":", '.*[re]_Host: *\([^[:space:]]*\)']
    expect_exit: [0, 1]
    timeout_seconds: 5
  - name: at_which_port
    type: command
    argv: [expr, "${checks.a_thread_is_still_down.stdout}", ":", '.*[re]_Port: *\([0-9]*\)']
    expect_exit: [0, 1]
    timeout_seconds: 5
  - name: its_source_answers
    type: command
    when: checks.where_its_source_is.stdout.trim() != '' && checks.at_which_port.stdout.trim() != ''
    argv: ["${service.?mysql_admin.orValue('mysqladmin')}", --no-defaults, --protocol=TCP, "--host=${checks.where_its_source_is.stdout.trim()}",
      "--port=${checks.at_which_port.stdout.trim()}", --connect-timeout=2, ping]
    expect_exit: [0, 1]
    expect: "!result.stderr.matches('(?i)(can.t connect|unknown .*host|error: .*(2002|2003|2005))')"
    timeout_seconds: 10
    fail_action: wait
    max_wait_seconds: 30
    reason: Nothing here brings a source back that is down on another host, and a replica goes on by itself once it is there.

steps:
  - name: start_threads_that_were_stopped
    type: command
    reverses: replication was stopped
    when: >-
      checks.a_thread_is_still_down.stdout.matches('(?s)_IO_Running:[ ]*No.*Last_IO_Errno:[ ]*0|_SQL_Running:[ ]*No.*Last_SQL_Errno:[ ]*0')
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--execute", "START REPLICA"]
    timeout_seconds: 30
    fail_action: escalate
    reason: A thread that is down without an error was stopped on request.
  - name: start_its_threads
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "START REPLICA"]
    timeout_seconds: 30
    fail_action: escalate
  - name: connect_anew
    type: command
    when: "!steps.a_thread_is_still_down.stdout.matches('(Slave|Replica)_(IO|SQL)_Running:[ ]*No')"
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "STOP REPLICA IO_THREAD; START REPLICA IO_THREAD"]
    timeout_seconds: 60
    fail_action: escalate
    reason: A thread that is still connecting waits out its retry time otherwise.
  - name: let_it_apply_what_waits
    type: command
    when: steps.a_thread_is_still_down.stdout.matches('(Slave|Replica)_SQL_Running:[ ]*No')
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--execute", 'SHOW REPLICA STATUS\G']
    expect: result.stdout.matches('(Slave|Replica)_SQL_Running:[ ]*No|has read all relay log')
    timeout_seconds: 10
    retries: 20
    retry_delay: 200ms
    fail_action: warn
    reason: Until it has stopped again or has nothing left to do; a long backlog is not waited for here.
  - name: look_again
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--execute", 'SHOW REPLICA STATUS\G']
    timeout_seconds: 10
    retries: 3
  - name: start_them_until_the_lock_has_passed
    type: command
    when: steps.look_again.stdout.matches('(Slave|Replica)_SQL_Running:[ ]*No')
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--execute", 'START REPLICA; DO SLEEP(1); SHOW REPLICA STATUS\G']
    expect: result.stdout.contains('has read all relay log')
    timeout_seconds: 30
    retries: 12
    retry_delay: 1s
    fail_action: warn
    reason: What it collided with may still be there. Whether one that is still catching up runs is verified.
  - name: start_it_until_its_source_answers
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--execute", 'START REPLICA IO_THREAD; DO SLEEP(0.5); SHOW REPLICA STATUS\G']
    expect: result.stdout.matches('(Slave|Replica)_IO_Running:[ ]*Yes')
    timeout_seconds: 30
    retries: 45
    retry_delay: 1500ms
    fail_action: escalate
    reason: A source that is still on its way back makes the replica give up once more.

verification:
  - name: both_threads_run
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--execute", "SHOW REPLICA STATUS\\G"]
    expect: >-
      result.stdout.matches('(Slave|Replica)_IO_Running:\\s*Yes') &&
      result.stdout.matches('(Slave|Replica)_SQL_Running:\\s*Yes')
    timeout_seconds: 10
    retries: 30
    retry_delay: 1s
    hold: 2s
    fail_action: escalate
  - name: it_catches_up
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--execute", "SHOW REPLICA STATUS\\G"]
    expect: result.stdout.matches('Seconds_Behind_(Master|Source):\\s*[0-9]{1,2}\\s')
    timeout_seconds: 10
    retries: 60
    retry_delay: 2s
    fail_action: warn
    reason: After a long stop it may take longer than a run waits.

no_rollback_reason: A replica that was started replays what its source wrote; stopping it again would
  mend nothing.
