metadata:
  name: mysql_replica_behind
  version: "1.1.0"
  description: >
    A MySQL or MariaDB replica is seconds or minutes behind its primary while both of its threads run: a bulk load,
    an import, a large UPDATE or ALTER TABLE on the primary is being applied, so that the replication lag,
    Seconds_Behind_Master, grows for a while and then shrinks by itself. A restart, or fetching the data anew, would
    only make it longer. A person may send the readers to the primary until the replica has caught up.
  tags: [mysql, mariadb, replication, lag, bulk load]
  impact: change
  idempotent: true
  services: [mysql, mariadb]
  aliases: [percona]
  not_when:
    - a thread of the replica is stopped
  signature:
    series:
      - { metric: mysql.replication_lag_seconds, direction: above }
      - { metric: check.state, direction: above }
      - { metric: "mysql_slave_status_seconds_behind_master*", direction: above }
    logs:
      - "(replica|slave|replication).*(behind|lag)"
      - "seconds_behind_(master|source)"
  max_route: escalate
  references:
    - https://mariadb.com/kb/en/show-replica-status/

parameters:
  connect:
    type: text_list
    description: How the client reaches the server.
    from: >-
      has(service.mysql_connect) ? service.mysql_connect : ['--connect-timeout=3'] + (service.?port.orValue(3306) != 3306 &&
      (service.?software.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)(mysql|mariadb|percona)') ?
      ['--protocol=TCP', '--host=' + service.?host.orValue('127.0.0.1'), '--port=' + string(service.port)] : [])
    default: ["--connect-timeout=3"]

diagnose:
  - name: both_threads_run_and_it_is_behind
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--execute", "SHOW REPLICA STATUS\\G"]
    expect_exit: [0, 1]
    expect: >-
      result.exit != 0 ? result.inconclusive :
      result.stdout.matches('(Slave|Replica)_IO_Running:\\s*Yes') && result.stdout.matches('(Slave|Replica)_SQL_Running:\\s*Yes') &&
      result.stdout.matches('Seconds_Behind_(Master|Source):\\s*[1-9]')
    timeout: 3500ms
