metadata:
  name: pgbouncer_pool_reset
  version: "2.0.0"
  summary: Resume PgBouncer's pools and replace its server connections.
  description: >
    PgBouncer holds broken or stale server connections, or its pool was paused and never resumed: clients wait in the
    queue, cl_waiting and maxwait rise, "query_wait_timeout", "server conn crashed?", "no more connections allowed
    (max_client_conn)" or "server_login_retry" is logged while PostgreSQL itself has free slots. Resumes the pool and
    lets PgBouncer replace its server connections one by one as they are released.
  tags: [postgresql, pgbouncer, pool, connections]
  impact: change
  idempotent: true
  services: [pgbouncer]
  not_when: [PostgreSQL itself is down or has no free slots, all server connections are busy with real work]
  signature:
    series:
      - { metric: "pgbouncer_pools_client_waiting_connections*", direction: above }
      - { metric: "pgbouncer_pools_client_maxwait*", direction: above }
      - { metric: "pgbouncer_*", direction: above }
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
    logs:
      - "query_wait_timeout"
      - "server conn crashed"
      - "server_login_retry"
      - "no more connections allowed"
      - "pgbouncer cannot connect to server"
  max_route: ask
  scope: service
  max_duration: 3m
  references: [https://www.pgbouncer.org/usage.html#admin-console]

parameters:
  console:
    type: text_list
    description: The options with which psql reaches the admin console, as one of PgBouncer's `admin_users`.
    from: service.pgbouncer_console
    default: [-h, /var/run/postgresql, -p, "6432", -U, pgbouncer, -d, pgbouncer]
  database:
    type: text_list
    description: The options with which psql reaches a database through PgBouncer.
    from: service.pgbouncer_client
    default: [-h, /var/run/postgresql, -p, "6432", -d, postgres]

# `sql_query` cannot reach the admin console, which has no transactions or prepared statements.
diagnose:
  - name: clients_are_waiting
    type: command
    argv: [psql, "${params.console}", -XAtw, -c, SHOW POOLS]
    # The fourth column is cl_waiting.
    expect: result.stdout.matches('(?m)^[^|]*[|][^|]*[|][0-9]+[|][1-9]')
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: console_responds
    type: command
    argv: [psql, "${params.console}", -XAtw, -c, SHOW POOLS]
    fail_action: escalate

steps:
  - name: resume_pools
    type: command
    reverses: the pools were paused
    argv: [psql, "${params.console}", -XAtw, -c, RESUME]
    expect_exit: [0, 1]
    reason: The command exits with 1 if nothing is paused.
  - name: replace_server_connections
    type: command
    argv: [psql, "${params.console}", -XAtw, -c, RECONNECT]
    reason: Each connection is closed when it is released, so no query is interrupted.

verification:
  - name: client_is_served
    type: command
    argv: [psql, "${params.database}", -XAtw, -c, SELECT 1]
    timeout: 10s
    retries: 10
    hold: 2s

no_rollback_reason: Closed connections cannot be restored, and PgBouncer opens new ones as clients need them.
