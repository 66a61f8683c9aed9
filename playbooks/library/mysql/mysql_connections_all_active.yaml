metadata:
  name: mysql_connections_all_active
  version: "1.1.0"
  description: >
    MySQL or MariaDB connections are nearly all at work because of genuine load: Threads_running is
    close to Threads_connected, "Too many connections" comes with a process list full of running
    queries, none of them asleep. There is nothing idle to end; less load, a pooler, an index or a
    larger max_connections has to be chosen by a person.
  tags: [mysql, mariadb, connections, load, capacity]
  impact: change
  idempotent: true
  services: [mysql, mariadb]
  not_when:
    - most connections sleep
  signature:
    series:
      - { metric: mysql.connections_active, direction: above }
      - { metric: check.state, direction: above }
      - { metric: "mysql_global_status_threads_running*", direction: above }
      - { metric: "mysql_global_status_threads_connected*", direction: above }
    logs:
      - "too many connections"
      - "threads running"
  max_route: escalate
  references:
    - https://mariadb.com/kb/en/handling-too-many-connections/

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
  - name: connections_are_short_and_most_work
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "SELECT COALESCE(COUNT(*) * 10 >= @@max_connections * 7 AND SUM(command IN ('Query', 'Execute')) * 2 > COUNT(*), 0) FROM information_schema.processlist WHERE id <> CONNECTION_ID()"]
    expect_exit: [0, 1]
    expect: "result.exit == 0 ? result.stdout.startsWith('1') : result.inconclusive"
    reason: What the server does not tell speaks neither for nor against.
    timeout: 3500ms
