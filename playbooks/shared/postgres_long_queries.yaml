summary: List the PostgreSQL queries that have run for too long. Fails if there are none.
parameters:
  seconds: { type: duration, description: How long a query may run. }
  oldest_seconds: { type: duration, description: A lower limit for the oldest queries from before the incident. }
  spare: { type: text, description: A regular expression for application names to leave out. }
  writers: { type: boolean, description: Whether to include transactions that have written. }
steps:
  - name: long_queries
    type: sql_query
    query: >
      WITH active AS (
        SELECT *, extract(epoch FROM now() - query_start)::float8 AS seconds FROM pg_stat_activity
        WHERE backend_type = 'client backend' AND state = 'active' AND pid <> pg_backend_pid()
      )
      SELECT pid, concat(state_change, backend_xid) AS marker
      FROM active JOIN pg_roles ON pg_roles.oid = usesysid
      WHERE NOT rolsuper AND NOT rolreplication AND application_name !~* $3
        AND wait_event_type IS DISTINCT FROM 'Lock' AND (backend_xid IS NULL OR $4)
        AND query !~* '^\s*(vacuum|analyze|create\s+(unique\s+)?index|reindex|cluster|alter|copy)'
        AND (seconds > $1 OR seconds > $2 AND query_start < $5::text::timestamptz
                             AND seconds > 0.9 * (SELECT max(seconds) FROM active))
    bind: ["${with.seconds}", "${with.oldest_seconds}", "${with.spare}", "${with.writers}", "${incident.opened_at}"]
    expect: result.row_count > 0
