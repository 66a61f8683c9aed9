summary: Cancel the statements of PostgreSQL sessions, and end those that are idle in a transaction.
parameters:
  sessions:
    type: text
    description: Rows with a `pid` and a `marker`, which is `concat(state_change, backend_xid)`.
  terminate: { type: boolean, default: false, description: Whether to end active sessions too. }
  writes: { type: boolean, default: true, description: "False on a standby, which has only read-only transactions." }
steps:
  - name: interrupt_sessions
    type: sql_query
    writes: ${with.writes}
    query: >
      SELECT pid, CASE WHEN $2 OR state LIKE 'idle in transaction%' THEN pg_terminate_backend(pid)
                       ELSE pg_cancel_backend(pid) END AS signaled
      FROM pg_stat_activity JOIN jsonb_to_recordset($1) AS listed (pid int, marker text) USING (pid)
      WHERE marker = concat(state_change, backend_xid)
    bind: ["${with.sessions}", "${with.terminate}"]
    timeout: 10s
    reason: A session that has begun another statement or started to write since it was listed is left alone.
