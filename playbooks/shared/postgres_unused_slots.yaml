summary: List the inactive PostgreSQL replication slots that retain too much WAL. Fails if there are none.
parameters:
  bytes: { type: integer, description: How much a slot may retain. }
  names: { type: text, description: A regular expression for the slots to consider. }
  urgent: { type: boolean, description: Whether the oldest slot may retain only 2 segments. }
steps:
  - name: unused_slots
    type: sql_query
    query: >
      SELECT slot_name::text AS name
      FROM pg_replication_slots, pg_wal_lsn_diff(
        CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END, restart_lsn) AS bytes
      WHERE NOT active AND NOT temporary AND slot_name::text ~ $2
        AND (bytes > $1::float8 OR $3 AND bytes > 2 * pg_size_bytes(current_setting('wal_segment_size'))
             AND restart_lsn <= ALL (SELECT restart_lsn FROM pg_replication_slots WHERE restart_lsn IS NOT NULL))
    bind: ["${with.bytes}", "${with.names}", "${with.urgent}"]
    expect: result.row_count > 0
