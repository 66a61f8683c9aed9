summary: Find the PostgreSQL database that has bloated tables or old transaction IDs. Fails if there is none.
parameters:
  dead_rows: { type: integer, description: The dead rows from which a table can be bloated. }
  elsewhere: { type: boolean, description: "Whether to fall back to the database with the most updates and deletions." }
  freeze: { type: boolean, description: Whether a vacuum is due whatever the age of transaction IDs. }
steps:
  - name: vacuum_is_due
    type: sql_query
    query: >
      WITH bloat AS (
        SELECT coalesce(sum(n_dead_tup), 0)::bigint AS dead, bool_and(pg_has_role(relowner, 'USAGE')) AS owns_tables
        FROM pg_stat_user_tables JOIN pg_class ON oid = relid WHERE n_dead_tup >= $1 AND n_dead_tup * 4 >= n_live_tup
      ), ages AS (
        SELECT max(age(datfrozenxid)) AS xid_age,
               bool_or(datname = current_database() AND pg_has_role(datdba, 'USAGE')) AS owns_database
        FROM pg_database WHERE datallowconn
      ), other AS (
        SELECT datname FROM pg_stat_database, bloat
        WHERE $2 AND dead = 0 AND datname <> current_database() AND tup_updated + tup_deleted >= $1
        ORDER BY tup_updated + tup_deleted DESC LIMIT 1
      )
      SELECT coalesce(datname, current_database())::text AS database, datname IS NOT NULL AS is_elsewhere,
             dead, xid_age, xid_age > current_setting('autovacuum_freeze_max_age')::int AS is_old,
             datname IS NULL AND (owns_database OR owns_tables IS TRUE) AS may_vacuum
      FROM bloat CROSS JOIN ages LEFT JOIN other ON true
    bind: ["${with.dead_rows}", "${with.elsewhere}"]
    expect: result.rows.exists(r, r.dead > 0 || r.is_old || r.is_elsewhere || with.freeze)
