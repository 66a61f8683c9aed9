summary: Check whether a PostgreSQL standby's replay waits for a session, and read its position as `lsn`.
parameters:
  expected: { type: boolean, default: true, description: Whether it must wait. }
steps:
  - name: replay_waits
    type: sql_query
    query: >
      SELECT pg_last_wal_replay_lsn()::text AS lsn, EXISTS (
        SELECT 1 FROM pg_stat_activity WHERE backend_type = 'startup'
          AND (wait_event_type IN ('Lock', 'BufferPin') OR wait_event LIKE 'RecoveryConflict%')) AS waits
    expect: result.rows[0].waits == with.expected
