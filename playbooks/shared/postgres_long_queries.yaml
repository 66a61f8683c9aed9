summary: List the PostgreSQL queries that have run for too long. Fails if there are none.
parameters:
  seconds: { type: duration, description: How long a query may run. }
  oldest_seconds: { type: duration, default: 1s, description: Accepted and ignored. }
  spare: { type: text, description: A regular expression for application names to leave out. }
  writers: { type: boolean, description: Whether to include transactions that have written. }
steps:
  - name: long_queries
    type: sql_query
    query: >
      SELECT pid, concat(state_change, backend_xid) AS marker
      FROM pg_stat_activity JOIN pg_roles ON pg_roles.oid = usesysid
      WHERE backend_type = 'client backend' AND state = 'active' AND pid <> pg_backend_pid()
        AND NOT rolsuper AND NOT rolreplication AND application_name !~* $2
        AND wait_event_type IS DISTINCT FROM 'Lock' AND (backend_xid IS NULL OR $3)
        AND query !~* '^\s*(vacuum|analyze|create\s+(unique\s+)?index|reindex|cluster|alter|copy)'
        AND query_start < now() - make_interval(secs => $1)
    bind: ["${with.seconds}", "${with.spare}", "${with.writers}"]
    expect: result.row_count > 0
