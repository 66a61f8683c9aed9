summary: Verify that a PostgreSQL standby has replayed beyond a position, or all that it has received.
parameters:
  lsn: { type: text, description: The earlier position. }
steps:
  - name: replay_advances
    type: sql_query
    query: >
      SELECT 1
      WHERE pg_last_wal_replay_lsn() > $1::text::pg_lsn OR pg_last_wal_replay_lsn() >= pg_last_wal_receive_lsn()
    bind: ["${with.lsn}"]
    expect_rows: 1
    retries: 60
    retry_delay: 1s
