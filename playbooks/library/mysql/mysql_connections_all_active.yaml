metadata:
  name: mysql_connections_all_active
  version: "2.0.0"
  summary: Escalate when real load uses nearly all MySQL or MariaDB connections.
  description: >
    MySQL or MariaDB connections are nearly all at work because of genuine load: Threads_running is close to
    Threads_connected, "Too many connections" comes with a process list full of running queries, none of them asleep.
    There is nothing idle to end; less load, a pooler, an index or a larger max_connections has to be chosen by a
    person.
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
  connect: { type: text_list, from: service.mysql_connect, default: [], description: The client's options. }

target:
  mysql_connect: ${params.connect}

diagnose:
  - name: pool_is_nearly_full_of_active_sessions
    type: mysql_query
    query: >
      SELECT COUNT(*) / @@max_connections AS utilization,
             COALESCE(AVG(command IN ('Query', 'Execute')), 0) AS active_share
      FROM information_schema.processlist WHERE id <> CONNECTION_ID()
    expect: result.rows[0].utilization >= 0.7 && result.rows[0].active_share > 0.5
    timeout: 3500ms
