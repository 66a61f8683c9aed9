metadata:
  name: mysql_host_unblock
  version: "2.0.0"
  summary: Flush the MySQL or MariaDB host cache to admit a host that was blocked for connection errors.
  description: >
    MySQL or MariaDB refuses one host while it serves all others: "Host 'app-1' is blocked because of many connection
    errors; unblock with 'mariadb-admin flush-hosts'" (error 1129). A port scan, a health check that only opens the
    port, or a broken network gave max_connect_errors interrupted handshakes in a row. Empties the host cache, which
    lets the host in again, and checks that clients are served.
  tags: [mysql, mariadb, connections, blocked, host]
  impact: change
  idempotent: true
  proof: proven
  services: [mysql, mariadb]
  aliases: [percona, aurora]
  not_when:
    - the host was denied by its grants, "Host is not allowed to connect"
    - the server is down for everybody
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: "mysql_global_status_aborted_connects*", direction: above }
    logs:
      - "is blocked because of many connection errors"
      - "ERROR 1129"
      - "flush-hosts"
  max_route: execute
  scope: service
  max_duration: 3m
  references:
    - https://dev.mysql.com/doc/refman/8.4/en/host-cache.html
    - https://mariadb.com/kb/en/server-system-variables/#max_connect_errors

parameters:
  connect: { type: text_list, from: service.mysql_connect, default: [], description: The client's options. }
  client:
    type: text_list
    description: The client's options for connecting as the blocked host does.
    from: service.mysql_client_connect
    default: [--connect-timeout=3]

target:
  mysql_connect: ${params.connect}

diagnose:
  - { name: server_responds, type: condition, weight: weak, condition: "facts.mysql.state == 'ready'" }
  - name: client_reports_block
    type: condition
    when: "!has(service.mysql_client_connect)"
    condition: incident.events.exists(e, e.message.matches('(?i)is blocked because of many connection errors'))
  - name: client_is_blocked
    type: command
    measures: true
    when: has(service.mysql_client_connect)
    argv: ["${service.?mysql_admin.orValue('mysqladmin')}", "${params.client}", ping]
    expect_exit: 1
    expect: result.stderr.contains('is blocked because of many connection errors')
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - use: mysql_server
  - name: client_is_still_blocked
    type: command
    when: has(service.mysql_client_connect)
    argv: ["${service.?mysql_admin.orValue('mysqladmin')}", "${params.client}", ping]
    expect_exit: 1
    expect: result.stderr.contains('is blocked because of many connection errors')
    fail_action: escalate
  - name: client_reported_block
    type: condition
    when: "!has(service.mysql_client_connect)"
    condition: incident.events.exists(e, e.message.matches('(?i)is blocked because of many connection errors'))
    fail_action: escalate
    reason: Configure `mysql_client_connect`, so that Hale can test the blocked host's connection.

steps:
  - name: flush_mariadb_host_cache
    type: mysql_query
    when: checks.mysql_server.rows[0].is_mariadb == 1
    writes: true
    query: FLUSH LOCAL HOSTS
  - name: flush_mysql_host_cache
    type: mysql_query
    when: checks.mysql_server.rows[0].is_mariadb == 0
    writes: true
    query: TRUNCATE TABLE performance_schema.host_cache

verification:
  - name: client_is_admitted
    type: command
    when: has(service.mysql_client_connect)
    argv: ["${service.?mysql_admin.orValue('mysqladmin')}", "${params.client}", ping]
    expect_exit: [0, 1]
    expect: result.stdout.contains('alive') || result.stderr.contains('Access denied')
    retries: 5
    hold: 2s
    reason: A client whose password is rejected is no longer blocked.
  - { use: check_passes, when: "!has(service.mysql_client_connect)" }
  - name: application_responds
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout: 5s
    retries: 5

no_rollback_reason: The host cache cannot be restored. The server fills it again as clients connect.
