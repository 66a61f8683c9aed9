summary: List the sessions of a PostgreSQL standby that must give way to replay. Fails if there are none.
parameters:
  seconds: { type: duration, description: How long any transaction may stay open. }
  idle_seconds: { type: duration, description: How long one that blocks replay may be idle. }
  spare: { type: text, description: A regular expression for application names to leave out. }
steps:
  - name: replay_blockers
    type: sql_query
    query: >
      WITH replay AS (SELECT pid, wait_event FROM pg_stat_activity WHERE backend_type = 'startup'),
      clients AS (SELECT * FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()),
      blockers AS (
        SELECT held.pid FROM replay JOIN pg_locks AS wanted USING (pid)
        JOIN pg_locks AS held USING (locktype, database, relation) WHERE held.granted AND NOT wanted.granted
        UNION
        SELECT clients.pid FROM clients, replay WHERE replay.wait_event = 'RecoveryConflictSnapshot'
          AND age(backend_xmin) = (SELECT max(age(backend_xmin)) FROM clients)
      )
      SELECT pid, concat(state_change, backend_xid) AS marker
      FROM clients JOIN pg_roles ON pg_roles.oid = usesysid
      WHERE NOT rolsuper AND NOT rolreplication AND application_name !~* $3
        AND (xact_start < now() - make_interval(secs => $1)
             OR pid IN (SELECT pid FROM blockers) AND state LIKE 'idle in transaction%'
                AND query !~* '^\s*(fetch|declare|move)\s' AND state_change < now() - make_interval(secs => $2))
    bind: ["${with.seconds}", "${with.idle_seconds}", "${with.spare}"]
    expect: result.row_count > 0
