metadata:
  name: pgbouncer_pool_reset
  version: "2.0.1"
  summary: Resume PgBouncer's pools and replace its server connections.
  description: >
    PgBouncer holds broken or stale server connections, or its pool was paused and never resumed: clients wait in the
    queue, cl_waiting and maxwait rise, "query_wait_timeout", "server conn crashed?", "no more connections allowed
    (max_client_conn)" or "server_login_retry" is logged while PostgreSQL itself has free slots. Resumes the pool and
    lets PgBouncer replace its server connections one by one as they are released.
  tags: [postgresql, pgbouncer, pool, connections]
  impact: change
  idempotent: true
  proof: proven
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
  requires: [psql]
  max_route: ask
  scope: service
  max_duration: 3m
  references: [https://www.pgbouncer.org/usage.html#admin-console]

parameters:
  console:
    type: text_list
    description: >-
      The options with which psql reaches the admin console, as one of PgBouncer's `admin_users`. By default,
      PgBouncer's own account logs in through the socket, which needs no password.
    from: service.pgbouncer_console
    default: []
  database:
    type: text_list
    description: The options with which psql reaches a database through PgBouncer, to test it afterwards.
    from: service.pgbouncer_client
    default: []

target:
  as_owner: >-
    ${params.console != [] ? [] :
    ['--reuid=', '--regid='].map(option, option + service.?user.orValue('postgres')) + ['--init-groups']}
  # PostgreSQL would log an error for each attempt to open the console on its own port.
  console: >-
    ${params.console != [] ? params.console :
    ['-p', string(service.?software.orValue('') == 'postgresql' ? 6432 : service.?port.orValue(6432)),
    '-U', 'pgbouncer', '-d', 'pgbouncer']}

# `sql_query` cannot reach the admin console, which has no transactions or prepared statements.
diagnose:
  - name: clients_are_waiting
    type: command
    measures: true
    argv: [setpriv, "${target.as_owner}", --, psql, "${target.console}", -XAtwx, -c, SHOW POOLS]
    expect: result.stdout.matches('(?m)^cl_waiting[|][1-9]')
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: databases
    type: command
    argv: [setpriv, "${target.as_owner}", --, psql, "${target.console}", -XAtwx, -c, SHOW DATABASES]
    fail_action: escalate
    reason: Configure the service's `port` and `user`, or its `pgbouncer_console`.
  - name: paused
    type: value
    values:
      names: checks.databases.stdout.captures(r'(?m)^name[|]([\w.-]+)\n(?:.+\n)*paused[|]1$')

steps:
  - name: resume_pools
    type: command
    reverses: the pools may have been paused
    argv: [setpriv, "${target.as_owner}", --, psql, "${target.console}", -XAtw, -c, RESUME]
    expect_exit: [0, 1]
    reason: The command exits with 1 unless the whole pooler is paused.
  - name: resume_databases
    type: command
    when: checks.paused.names != []
    reverses: a database was paused
    argv: [setpriv, "${target.as_owner}", --, psql, "${target.console}", -XAtw, --set=ON_ERROR_STOP=1]
    stdin: ${checks.paused.names.map(name, 'RESUME "' + name + '";')}
  - name: replace_server_connections
    type: command
    argv: [setpriv, "${target.as_owner}", --, psql, "${target.console}", -XAtw, -c, RECONNECT]
    reason: Each connection is closed when it is released, so no query is interrupted.

verification:
  - name: no_client_waits_long
    type: command
    argv: [setpriv, "${target.as_owner}", --, psql, "${target.console}", -XAtwx, -c, SHOW POOLS]
    expect: "!result.stdout.matches('(?m)^maxwait[|][1-9]')"
    retries: 10
    hold: 3s
  - name: client_is_served
    type: command
    when: params.database != []
    argv: [psql, "${params.database}", -XAtw, -c, SELECT 1]
    timeout: 10s
    retries: 10
    hold: 2s
  - use: check_passes

no_rollback_reason: Closed connections cannot be restored, and PgBouncer opens new ones as clients need them.
