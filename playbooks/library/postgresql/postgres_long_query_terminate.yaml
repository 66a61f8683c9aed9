metadata:
  name: postgres_long_query_terminate
  version: "2.0.0"
  summary: Cancel PostgreSQL queries that have run for too long.
  description: >
    A PostgreSQL query has been running for far too long: a runaway report, a missing index or a cartesian join keeps
    a backend active, the longest transaction grows, CPU and temporary files rise and other statements time out.
    Cancels queries that run beyond the limit and have written nothing, and ends the session only where cancelling did
    not help. Writers, dumps, backups and vacuum are left alone.
  tags: [postgresql, queries, slow, timeout]
  impact: change
  idempotent: true
  proof: proven
  services: [postgresql]
  aliases: [cockroachdb, yugabytedb, greenplum]
  not_when:
    - a backup, a dump, a migration or an index build is running
    - sessions are idle in transaction
  signature:
    series:
      - { metric: database.longest_transaction_seconds, direction: above }
      - { metric: database.connections_active, direction: above }
      - { metric: database.temporary_bytes, direction: above }
      - { metric: "pg_stat_activity_max_tx_duration*", direction: above }
      - { metric: check.state, direction: above }
    events: [{ kind: query_too_long }]
    logs:
      - "(long|longest|slow|oldest)[-_ ](running )?quer(y|ies)"
      - "canceling statement due to statement timeout"
      - "duration: [0-9]{6,}"
  max_route: execute
  scope: service
  max_duration: 3m
  references: [https://www.postgresql.org/docs/current/functions-admin.html#FUNCTIONS-ADMIN-SIGNAL]

parameters:
  query_seconds: { type: duration, default: 30m, min: 1, max: 604800, description: How long a query may run. }
  spare_applications:
    type: text
    description: A regular expression for application names to leave alone.
    from: sparedSessions('postgresql')
  writers_too: { type: boolean, default: false, description: Whether to cancel transactions that have written. }
  reported: { obsolete: true }
  reported_seconds: { obsolete: true }

diagnose:
  - use: postgres_long_queries
    name: query_runs_too_long
    with:
      seconds: ${params.query_seconds}
      spare: ${params.spare_applications}
      writers: ${params.writers_too}
    measures: true
    recheck: true
  - name: oldest_transaction_is_not_maintenance
    type: sql_query
    query: >
      SELECT application_name !~* $1
         AND query !~* '^\s*(vacuum|analyze|create\s+(unique\s+)?index|reindex|cluster|alter|copy)' AS is_ordinary
      FROM pg_stat_activity WHERE backend_type = 'client backend' AND xact_start IS NOT NULL AND pid <> pg_backend_pid()
      ORDER BY xact_start LIMIT 1
    bind: ["${params.spare_applications}"]
    expect: result.rows.exists(r, r.is_ordinary)

pre_execution_checks:
  - use: postgres_long_queries
    name: long_queries
    with:
      seconds: ${params.query_seconds}
      spare: ${params.spare_applications}
      writers: ${params.writers_too}

steps:
  - { use: postgres_interrupt_sessions, name: cancel_queries, with: { sessions: "${checks.long_queries.rows}" } }
  - { name: wait_for_them_to_end, type: wait, duration: 2s }
  - use: postgres_interrupt_sessions
    name: terminate_remaining_sessions
    with: { sessions: "${checks.long_queries.rows}", terminate: true }

verification:
  - name: queries_have_ended
    type: sql_query
    query: SELECT pid FROM pg_stat_activity WHERE pid = ANY ($1) AND concat(state_change, backend_xid) = ANY ($2)
    bind: ["${checks.long_queries.rows.map(q, q.pid)}", "${checks.long_queries.rows.map(q, q.marker)}"]
    expect_rows: 0
    retries: 5
  - { name: test_new_connection, type: sql_query, new_connection: true, query: SELECT 1, timeout: 5s }
  - use: check_passes

no_rollback_reason: The server rolls back a canceled query. Its client has to send it again.
