metadata:
  name: postgres_temp_file_runaway
  version: "1.1.0"
  description: >
    A PostgreSQL query writes huge temporary files: a sort, hash or cartesian join spills into
    pgsql_tmp, temporary bytes soar, the disk or the temporary tablespace fills, and
    "could not write to file base/pgsql_tmp: No space left on device" or "temporary file size
    exceeds temp_file_limit" is logged. Cancels the statement of the session whose temporary files
    are the largest, beyond a limit, so that its space is free again at once.
  tags: [postgresql, disk, temporary, queries]
  impact: change
  idempotent: true
  proof: proven
  services: [postgresql]
  aliases: [greenplum]
  not_when:
    - the space is taken by WAL, tables or the server's log
    - an index build, a vacuum or a restore is running
  signature:
    series:
      - { metric: database.temporary_bytes, direction: above }
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: "pg_stat_database_temp_bytes*", direction: above }
    logs:
      - "pgsql_tmp.*No space left on device"
      - "could not (write|extend).*pgsql_tmp"
      - "temporary file: path"
      - "temporary file size exceeds"
      - "pgsql_tmp"
  max_route: execute
  scope: service
  max_duration: 3m
  references:
    - https://www.postgresql.org/docs/current/runtime-config-resource.html#RUNTIME-CONFIG-RESOURCE-DISK
    - https://www.postgresql.org/docs/current/functions-admin.html#FUNCTIONS-ADMIN-GENFILE

parameters:
  session_bytes:
    type: integer
    description: A session whose temporary files are larger than this together is cancelled.
    default: 10737418240
    min: 1048576
    max: 109951162777600
  spare_applications:
    type: text
    description: A regular expression over application names that are left alone.
    default: "^(hale|pg_dump|pg_dumpall|pg_restore|pgbackrest|barman)"

diagnose:
  - name: a_session_writes_huge_temporary_files
    measures: true
    type: sql_query
    query: >
      WITH files AS (
        SELECT (regexp_match(f.name, '^pgsql_tmp([0-9]+)'))[1]::int AS pid, f.size
        FROM pg_tablespace t CROSS JOIN LATERAL pg_ls_tmpdir(t.oid) f
        WHERE t.spcname <> 'pg_global'
      )
      SELECT coalesce(max(bytes), 0) > $1::float8 AS huge
      FROM (SELECT coalesce(a.leader_pid, f.pid) AS pid, sum(f.size)::float8 AS bytes
            FROM files f LEFT JOIN pg_stat_activity a ON a.pid = f.pid GROUP BY 1) AS sessions
    bind: ["${params.session_bytes}"]
    expect: result.rows[0].huge
    timeout: 3s
    recheck: true

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: incident_is_grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: database_answers
    type: sql_query
    query: SELECT 1
    expect_rows: 1
    timeout_seconds: 5
    fail_action: escalate
    reason: A database that does not answer has another problem.
  - name: the_largest
    type: sql_query
    query: >
      WITH files AS (
        SELECT (regexp_match(f.name, '^pgsql_tmp([0-9]+)'))[1]::int AS pid, f.size
        FROM pg_tablespace t CROSS JOIN LATERAL pg_ls_tmpdir(t.oid) f
        WHERE t.spcname <> 'pg_global'
      ), sessions AS (
        SELECT coalesce(a.leader_pid, f.pid) AS pid, sum(f.size)::float8 AS bytes
        FROM files f LEFT JOIN pg_stat_activity a ON a.pid = f.pid GROUP BY 1
      )
      SELECT count(*) AS sessions, coalesce(max(s.bytes), 0) AS bytes
      FROM sessions s
      JOIN pg_stat_activity a ON a.pid = s.pid
      JOIN pg_roles r ON r.oid = a.usesysid
      WHERE s.bytes > $1::float8 AND a.state = 'active'
        AND NOT r.rolsuper AND NOT r.rolreplication
        AND a.application_name !~* $2::text
    bind:
      - ${params.session_bytes}
      - ${params.spare_applications}
    expect_rows: 1
    expect: result.rows[0].sessions > 0
    timeout_seconds: 10
    retries: 3
    fail_action: escalate
    reason: Otherwise something else fills the disk, or a session that is not to be touched.

steps:
  - name: cancel_the_largest
    type: sql_query
    writes: true
    query: >
      WITH files AS (
        SELECT (regexp_match(f.name, '^pgsql_tmp([0-9]+)'))[1]::int AS pid, f.size
        FROM pg_tablespace t CROSS JOIN LATERAL pg_ls_tmpdir(t.oid) f
        WHERE t.spcname <> 'pg_global'
      ), sessions AS (
        SELECT coalesce(a.leader_pid, f.pid) AS pid, sum(f.size)::float8 AS bytes
        FROM files f LEFT JOIN pg_stat_activity a ON a.pid = f.pid GROUP BY 1
      ), cancelled AS MATERIALIZED (
        SELECT pg_cancel_backend(a.pid) AS done
        FROM sessions s
        JOIN pg_stat_activity a ON a.pid = s.pid
        JOIN pg_roles r ON r.oid = a.usesysid
        WHERE s.bytes > $1::float8 AND a.state = 'active'
          AND a.backend_type = 'client backend' AND a.pid <> pg_backend_pid()
          AND NOT r.rolsuper AND NOT r.rolreplication
          AND a.application_name !~* $2::text
      )
      SELECT count(*) FILTER (WHERE done) AS cancelled FROM cancelled
    bind:
      - ${params.session_bytes}
      - ${params.spare_applications}
    expect_rows: 1
    timeout_seconds: 10
    fail_action: escalate

verification:
  - name: its_files_are_gone
    type: sql_query
    query: >
      WITH files AS (
        SELECT (regexp_match(f.name, '^pgsql_tmp([0-9]+)'))[1]::int AS pid, f.size
        FROM pg_tablespace t CROSS JOIN LATERAL pg_ls_tmpdir(t.oid) f
        WHERE t.spcname <> 'pg_global'
      )
      SELECT coalesce(max(bytes), 0) <= $1::float8 AS gone
      FROM (SELECT coalesce(a.leader_pid, f.pid) AS pid, sum(f.size)::float8 AS bytes
            FROM files f LEFT JOIN pg_stat_activity a ON a.pid = f.pid GROUP BY 1) AS sessions
    bind: ["${params.session_bytes}"]
    expect_rows: 1
    expect: result.rows[0].gone
    timeout_seconds: 10
    retries: 20
    retry_delay: 1s
    hold: 2s
  - name: test_new_connection
    type: sql_query
    new_connection: true
    query: SELECT 1
    expect_rows: 1
    timeout_seconds: 5

no_rollback_reason: A cancelled query is rolled back by the server and can be sent again.
