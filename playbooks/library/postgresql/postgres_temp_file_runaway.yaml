metadata:
  name: postgres_temp_file_runaway
  version: "2.0.0"
  summary: Cancel PostgreSQL statements whose temporary files exceed a limit.
  description: >
    A PostgreSQL query writes huge temporary files: a sort, hash or cartesian join spills into pgsql_tmp, temporary
    bytes soar, the disk or the temporary tablespace fills, and "could not write to file base/pgsql_tmp: No space left
    on device" or "temporary file size exceeds temp_file_limit" is logged. Cancels the statement of the session whose
    temporary files are the largest, beyond a limit, so that its space is free again at once.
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
    description: The total size of temporary files that a session may have.
    default: 10737418240
    min: 1048576
    max: 109951162777600
  spare_applications:
    type: text
    description: A regular expression for application names to leave alone.
    from: sparedSessions('postgresql')

diagnose:
  - use: postgres_temp_file_sessions
    name: session_exceeds_limit
    with: { bytes: "${params.session_bytes}" }
    measures: true
    recheck: true
    timeout: 3s

pre_execution_checks:
  - use: severity_warrants_action
  - use: postgres_temp_file_sessions
    name: temp_file_sessions
    with: { bytes: "${params.session_bytes}" }
    retries: 3
    fail_action: escalate
  - name: runaways
    type: sql_query
    query: >
      SELECT pid, concat(state_change, backend_xid) AS marker
      FROM pg_stat_activity JOIN pg_roles ON pg_roles.oid = usesysid
      WHERE pid = ANY ($1) AND backend_type = 'client backend' AND state = 'active'
        AND NOT rolsuper AND NOT rolreplication AND application_name !~* $2
    bind: ["${checks.temp_file_sessions.rows.map(s, s.pid)}", "${params.spare_applications}"]
    expect: result.row_count > 0
    fail_action: escalate
    reason: Superusers, backups and idle sessions are left to an operator.

steps:
  - { use: postgres_interrupt_sessions, name: cancel_statements, with: { sessions: "${checks.runaways.rows}" } }

verification:
  - use: postgres_temp_file_sessions
    name: files_are_gone
    with: { bytes: "${params.session_bytes}", exist: false }
    retries: 20
    hold: 2s
  - { name: test_new_connection, type: sql_query, new_connection: true, query: SELECT 1, timeout: 5s }

no_rollback_reason: The server rolls back a canceled statement. Its client has to send it again.
