metadata:
  name: pgbouncer_pool_reset
  version: "1.0.1"
  description: >
    PgBouncer holds broken or stale server connections, or its pool was paused and never resumed:
    clients wait in the queue, cl_waiting and maxwait rise, "query_wait_timeout",
    "server conn crashed?", "no more connections allowed (max_client_conn)" or "server_login_retry"
    is logged while PostgreSQL itself has free slots. Resumes the pool and lets PgBouncer replace
    its server connections one by one as they are released.
  tags: [postgresql, pgbouncer, pool, connections]
  impact: change
  idempotent: true
  services: [pgbouncer]
  not_when:
    - PostgreSQL itself is down or has no free slots
    - all server connections are busy with real work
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
  references:
    - https://www.pgbouncer.org/usage.html#admin-console

parameters:
  console:
    type: text_list
    description: How psql reaches PgBouncer's admin console, as one of its admin_users.
    from: service.pgbouncer_console
    default: ["-h", "/var/run/postgresql", "-p", "6432", "-U", "pgbouncer", "-d", "pgbouncer"]
  database:
    type: text_list
    description: How psql reaches a database through PgBouncer as an application does.
    from: service.pgbouncer_client
    default: ["-h", "/var/run/postgresql", "-p", "6432", "-d", "postgres"]

diagnose:
  - name: clients_wait
    type: command
    argv: [psql, "${params.console}", --no-psqlrc, --no-align, --tuples-only, -c, "SHOW POOLS"]
    expect: result.stdout.matches("(?m)^[^|]*[|][^|]*[|][0-9]+[|][1-9][0-9]*[|]")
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
  - name: its_console_answers
    type: command
    argv: [psql, "${params.console}", --no-psqlrc, -c, "SHOW POOLS"]
    timeout_seconds: 10
    fail_action: escalate

steps:
  - name: resume_paused_pools
    reverses: the pools were paused
    type: command
    argv: [psql, "${params.console}", --no-psqlrc, -c, RESUME]
    expect_exit: [0, 1]
    timeout_seconds: 10
    reason: It fails where nothing is paused, and nothing is lost by that.
  - name: replace_server_connections
    type: command
    argv: [psql, "${params.console}", --no-psqlrc, -v, ON_ERROR_STOP=1, -c, RECONNECT]
    timeout_seconds: 10
    fail_action: escalate
    reason: Each server connection is closed when it is released; no running query is cut.

verification:
  - name: a_client_is_served
    type: command
    argv: [psql, "${params.database}", --no-psqlrc, --tuples-only, -c, "SELECT 1"]
    timeout_seconds: 10
    retries: 10
    retry_delay: 1s
    hold: 2s

no_rollback_reason: PgBouncer opens new server connections by itself as clients need them.
