summary: List the active PostgreSQL sessions whose temporary files, with their workers', are large.
parameters:
  bytes: { type: integer, description: The size above which a session is listed. }
  exist: { type: boolean, default: true, description: Whether the step expects some or none. }
steps:
  - name: temp_file_sessions
    type: sql_query
    query: >
      WITH usage AS (
        SELECT coalesce(leader_pid, pid) AS pid, sum(file.size)::float8 AS bytes
        FROM pg_tablespace CROSS JOIN LATERAL pg_ls_tmpdir(pg_tablespace.oid) AS file
        JOIN pg_stat_activity ON pid = substring(file.name FROM '^pgsql_tmp([0-9]+)')::int
        WHERE spcname <> 'pg_global' GROUP BY 1
      )
      SELECT pid, bytes FROM usage WHERE bytes > $1
    bind: ["${with.bytes}"]
    expect: (result.row_count > 0) == with.exist
    timeout: 5s
