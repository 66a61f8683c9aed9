metadata:
  name: postgres_connection_pool_reset
  version: "1.5.0"
  description: >
    The PostgreSQL connection pool is exhausted because clients leak idle sessions: connections
    are close to or at max_connections, utilization is near 100 percent, most sessions are idle,
    no connection slots are left, and new clients are refused with "sorry, too many clients already" or "remaining connection
    slots are reserved". Ends sessions that have been idle for too long, never those at work, and
    proves with a new connection, a write and the application's health check that clients are
    served again.
  tags: [postgresql, connections, pool, idle, leak]
  impact: routine
  idempotent: true
  proof: proven
  services: [postgresql, pgbouncer]
  aliases: [cockroachdb, yugabytedb, greenplum]
  not_when:
    - most connections are active because of real load
    - sessions idle in transaction hold locks
    - workers that LISTEN for notifications take all slots
  signature:
    series:
      - { metric: database.connections_utilization, direction: above }
      - { metric: database.connections_idle, direction: above }
      - { metric: database.connections_total, direction: above }
      - { metric: database.connections_refused, direction: above }
      - { metric: "pg_stat_activity_count*", direction: above }
      - { metric: "pg_stat_database_numbackends*", direction: above }
    logs:
      - "remaining connection slots are reserved"
      - "too many clients already"
      - "too many connections for (role|database)"
  max_route: execute
  scope: service
  max_duration: 2m
  references:
    - https://www.postgresql.org/docs/current/runtime-config-connection.html
    - https://www.postgresql.org/docs/current/functions-admin.html#FUNCTIONS-ADMIN-SIGNAL
  compliance: [soc2_cc7.4, soc2_a1.2]

parameters:
  idle_seconds:
    type: duration
    description: A session idle for longer than this is taken for leaked.
    default: 1h
    min: 1
    max: 604800
  when_exhausted_idle_seconds:
    type: duration
    description: A shorter threshold that applies while no slot is left. The default has no effect, because the
      server does not show all session state. Set it only if the clients keep no state in their sessions.
    default: 168h
    min: 1
    max: 604800
  superusers_last:
    type: boolean
    description: Whether idle sessions of superusers are ended where no slot is left and no
      ordinary session is idle. An application that connects as a superuser leaks as one.
    default: true
  healthy_share:
    type: number
    description: The share of the slots below which the pool counts as healthy again.
    default: 0.8
    min: 0.1
    max: 0.99

diagnose:
  - name: slots_are_short
    measures: true
    type: sql_query
    query: >
      SELECT count(*) >= 0.9 * (current_setting('max_connections')::int
             - current_setting('superuser_reserved_connections')::int)
             OR count(*) >= 0.7 * (current_setting('max_connections')::int
               - current_setting('superuser_reserved_connections')::int)
               AND 20 * count(*) FILTER (WHERE state = 'idle'
                 AND state_change < clock_timestamp() - make_interval(secs => $2::float8)) >= count(*)
             OR $1::boolean AND (
               EXISTS (SELECT FROM pg_roles r WHERE r.rolconnlimit > 0 AND r.rolconnlimit - r.rolconnlimit / 10
                 <= (SELECT count(*) FROM pg_stat_activity a WHERE a.usesysid = r.oid))
               OR EXISTS (SELECT FROM pg_database d WHERE d.datconnlimit > 0 AND d.datconnlimit - d.datconnlimit / 10
                 <= (SELECT count(*) FROM pg_stat_activity a WHERE a.datid = d.oid))) AS short
      FROM pg_stat_activity WHERE backend_type = 'client backend'
    bind:
      - "${incident.events.exists(e, e.message.matches('too many connections for (role|database)'))}"
      - ${params.idle_seconds}
    expect: result.rows[0].short
    reason: A role and a database may have a limit of their own, and be out of slots where the server has plenty. While
      slots are left only sessions that rest for long are ended, so that without such there is nothing to do.
    recheck: true
  - name: most_sessions_are_idle
    type: sql_query
    query: >
      SELECT count(*) FILTER (WHERE state = 'idle' AND query !~* '(^|;|[*]/)[[:space:]]*LISTEN[[:space:]]') AS idle,
             count(*) AS total
      FROM pg_stat_activity
      WHERE backend_type = 'client backend' AND application_name NOT ILIKE 'hale%'
    expect: result.rows[0].idle * 2 > result.rows[0].total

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
    reason: Sessions are not ended for a small deviation.
  - name: database_answers
    type: sql_query
    query: SELECT 1
    expect_rows: 1
    timeout_seconds: 5
    fail_action: escalate
    reason: A database that does not answer has another problem than its pool.
  - name: measure_pool
    type: sql_query
    query: >
      SELECT count(*) AS total,
             count(*) FILTER (WHERE state = 'idle') AS idle,
             count(*) FILTER (WHERE state = 'active') AS active,
             (SELECT count(*) FROM pg_stat_replication) AS replicas,
             current_setting('max_connections')::bigint AS max,
             count(*) >= current_setting('max_connections')::bigint
               - current_setting('superuser_reserved_connections')::bigint - 2 AS exhausted,
             pg_is_in_recovery() AS standby,
             CASE WHEN $1::boolean THEN concat_ws(',',
               (SELECT string_agg('role ' || r.oid, ',') FROM pg_roles r
                WHERE r.rolconnlimit > 0 AND r.rolconnlimit - r.rolconnlimit / 10
                  <= (SELECT count(*) FROM pg_stat_activity a WHERE a.usesysid = r.oid)),
               (SELECT string_agg('database ' || d.oid, ',') FROM pg_database d
                WHERE d.datconnlimit > 0 AND d.datconnlimit - d.datconnlimit / 10
                  <= (SELECT count(*) FROM pg_stat_activity a WHERE a.datid = d.oid)))
             ELSE '' END AS full_by_their_own_limit
      FROM pg_stat_activity WHERE backend_type = 'client backend'
    bind: ["${incident.events.exists(e, e.message.matches('too many connections for (role|database)'))}"]
    expect_rows: 1
    timeout_seconds: 5
    expect: result.rows[0].idle > 0
    reason: Without idle sessions the slots are taken by real work, and a person has to decide.
    fail_action: escalate
  - name: it_may_end_them
    type: sql_query
    query: >
      SELECT (SELECT rolsuper FROM pg_roles WHERE rolname = current_user) OR EXISTS (
        SELECT FROM pg_stat_activity a
        JOIN pg_roles r ON r.oid = a.usesysid
        WHERE a.backend_type = 'client backend' AND a.state = 'idle'
          AND NOT r.rolsuper AND a.application_name NOT ILIKE 'hale%') AS may
    expect_rows: 1
    expect: result.rows[0].may
    timeout_seconds: 5
    fail_action: escalate
    reason: All that are idle are sessions of superusers, which only a superuser may end, and Hale's role is none.
  - name: enough_were_left_idle
    type: sql_query
    query: >
      WITH pool AS (
        SELECT $4::boolean OR $3::text <> '' OR count(*) >= current_setting('max_connections')::bigint
                 - current_setting('superuser_reserved_connections')::bigint - 2 AS exhausted
        FROM pg_stat_activity WHERE backend_type = 'client backend'
      )
      SELECT count(*) AS total,
             count(*) FILTER (WHERE state = 'idle' AND application_name NOT ILIKE 'hale%'
               AND state_change < clock_timestamp() - make_interval(secs =>
                 CASE WHEN exhausted THEN least($1::float8, $2::float8) ELSE $1::float8 END)) AS left_idle
      FROM pg_stat_activity CROSS JOIN pool WHERE backend_type = 'client backend'
    bind:
      - ${params.idle_seconds}
      - ${params.when_exhausted_idle_seconds}
      - ${checks.measure_pool.rows[0].full_by_their_own_limit}
      - ${checks.measure_pool.rows[0].exhausted}
    expect_rows: 1
    expect: >-
      result.rows[0].left_idle > 0 &&
      (checks.measure_pool.rows[0].full_by_their_own_limit != '' || result.rows[0].left_idle * 20 >= result.rows[0].total)
    reason: Too few sessions have been idle for `idle_seconds`. A session that was used more recently may hold state
      that the server does not show, so an operator has to decide.
    timeout_seconds: 5
    retries: 12
    retry_delay: 400ms
    fail_action: escalate
  # The next three checks list temporary tables by their files, because pg_class covers only the connected database.
  # An idle session cannot acquire state, so the result stays valid for sessions idle since before `checked_at`.
  - name: server_files
    type: sql_query
    query: >
      SELECT extract(epoch FROM clock_timestamp())::float8 AS checked_at,
             has_function_privilege('pg_ls_dir(text, boolean, boolean)', 'EXECUTE') AS listable,
             coalesce((SELECT setting FROM pg_settings WHERE name = 'data_directory'), '') AS directory
    expect_rows: 1
    timeout_seconds: 5
    fail_action: escalate
  - name: temporary_files_by_sql
    type: sql_query
    when: checks.server_files.rows[0].listable
    query: >
      WITH roots AS MATERIALIZED (
        SELECT 'base' AS root
        UNION ALL
        SELECT concat_ws('/', 'pg_tblspc', space, version)
        FROM pg_ls_dir('pg_tblspc', true, false) AS space, pg_ls_dir('pg_tblspc/' || space, true, false) AS version
        WHERE version LIKE concat('PG_', current_setting('server_version_num')::int / 10000, '%')
      )
      SELECT coalesce(string_agg(DISTINCT d.oid || '/' || substring(file FROM '^t[0-9]+_'), ' '), '') AS files
      FROM roots, pg_database d, pg_ls_dir(root || '/' || d.oid, true, false) AS file
    expect_rows: 1
    timeout_seconds: 10
    fail_action: escalate
  - name: temporary_files_on_disk
    type: command
    when: "!checks.server_files.rows[0].listable && checks.server_files.rows[0].directory.startsWith('/')"
    argv: [find, -L, "${checks.server_files.rows[0].directory}/base", "${checks.server_files.rows[0].directory}/pg_tblspc",
      -maxdepth, "4", -regex, ".*/t[0-9]+_[0-9]+", -printf, "%P\n"]
    expect_exit: [0, 1]
    timeout_seconds: 10
    fail_action: escalate
    reason: The data directory of a remote server, or one that the node may not read, yields no files.
  # PostgreSQL 16 and later map a temporary table to its session. On older servers it counts for every session
  # that could have created it: those of its owner in the connected database, and all sessions of another database.
  - name: leaked_sessions_hold_no_state
    type: sql_query
    query: >
      WITH temporary_files AS (
        SELECT DISTINCT m[1]::oid AS datid, m[2]::int AS backend
        FROM regexp_matches($1::text, '([0-9]+)/t([0-9]+)_', 'g') AS m
      ), temporary_tables AS (
        SELECT DISTINCT c.relowner AS owner, substring(n.nspname FROM '[0-9]+$')::int AS backend
        FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.relpersistence = 't'
      ), with_state AS (
        SELECT pid FROM pg_locks WHERE granted AND pid IS NOT NULL AND locktype = 'advisory'
        UNION
        SELECT pid FROM pg_stat_activity
        WHERE query ~* '(^|;|[*]/|\n)\s*(LISTEN|PREPARE(?!\s+TRANSACTION\M)|EXECUTE|DECLARE|FETCH|MOVE)\M'
           OR query ~* '\m(CREATE(\s+OR\s+REPLACE)?|INTO)\s+((GLOBAL|LOCAL)\s+)?TEMP(ORARY)?\s|\mpg_temp[.]'
           OR datname <> current_database() AND $1::text = 'truncated'
        UNION
        SELECT pg_stat_get_backend_pid(id) FROM pg_stat_get_backend_idset() AS id
        WHERE current_setting('server_version_num')::int >= 160000
          AND id IN (SELECT backend FROM temporary_tables UNION SELECT backend FROM temporary_files)
        UNION
        SELECT a.pid FROM pg_stat_activity a
        WHERE current_setting('server_version_num')::int < 160000
          AND CASE WHEN a.datname = current_database()
                   THEN EXISTS (SELECT FROM temporary_tables t WHERE pg_has_role(a.usesysid, t.owner, 'MEMBER')
                                   OR t.owner IN (SELECT proowner FROM pg_proc WHERE prosecdef))
                   ELSE a.datid IN (SELECT datid FROM temporary_files) END
      ), pool AS (
        SELECT total, $6::boolean OR total >= slots - 2 AS exhausted, total < slots * $8::float8 AS has_room
        FROM (SELECT count(*) AS total, current_setting('max_connections')::bigint
                - current_setting('superuser_reserved_connections')::bigint AS slots
              FROM pg_stat_activity WHERE backend_type = 'client backend') AS usage
      ), idle AS (
        SELECT a.pid, r.rolsuper, extract(epoch FROM a.state_change)::float8 AS since,
               CASE WHEN pool.exhausted OR at_own_limit THEN least($3::float8, $4::float8) ELSE $3::float8 END AS threshold
        FROM pg_stat_activity a JOIN pg_roles r ON r.oid = a.usesysid CROSS JOIN pool
        CROSS JOIN LATERAL (SELECT ARRAY['role ' || a.usesysid, 'database ' || a.datid]
                                     && string_to_array($7::text, ',') AS at_own_limit) AS own
        WHERE a.backend_type = 'client backend' AND a.state = 'idle'
          AND (at_own_limit OR $7::text = '' OR NOT pool.has_room)
          AND (r.rolsuper OR NOT r.rolreplication)
          AND a.pid NOT IN (SELECT pid FROM pg_stat_replication)
          AND a.application_name NOT ILIKE 'hale%'
          AND NOT EXISTS (SELECT FROM with_state s WHERE s.pid = a.pid)
      ), candidates AS (
        SELECT pid, since + threshold AS due_at FROM idle CROSS JOIN pool
        WHERE since < $2::float8 AND since + threshold < $2::float8 + 4
          AND (NOT rolsuper
               OR $5::boolean AND pool.exhausted AND (SELECT rolsuper FROM pg_roles WHERE rolname = current_user)
                  AND NOT EXISTS (SELECT FROM idle ordinary WHERE NOT ordinary.rolsuper))
      )
      SELECT (SELECT total FROM pool) AS total,
             count(*) FILTER (WHERE due_at < extract(epoch FROM now())) AS leaked,
             (SELECT count(*) FROM idle WHERE since + threshold >= extract(epoch FROM now())) AS just_used,
             coalesce(array_agg(pid ORDER BY pid), '{}')::text AS pids,
             coalesce(array_agg(due_at ORDER BY pid), '{}')::text AS due_at
      FROM candidates
    bind:
      - >-
        ${checks.server_files.rows[0].listable ? checks.temporary_files_by_sql.rows[0].files :
        !checks.server_files.rows[0].directory.startsWith('/') ? '' :
        checks.temporary_files_on_disk.?dropped_bytes.orValue(0) > 0 ? 'truncated' : checks.temporary_files_on_disk.stdout}
      - ${checks.server_files.rows[0].checked_at}
      - ${params.idle_seconds}
      - ${params.when_exhausted_idle_seconds}
      - ${params.superusers_last}
      - ${checks.measure_pool.rows[0].exhausted}
      - ${checks.measure_pool.rows[0].full_by_their_own_limit}
      - ${params.healthy_share}
    expect_rows: 1
    expect: >-
      result.rows[0].leaked > 0 &&
      (checks.measure_pool.rows[0].full_by_their_own_limit != '' || result.rows[0].leaked * 20 >= result.rows[0].total) &&
      (!checks.measure_pool.rows[0].exhausted || result.rows[0].leaked >= result.rows[0].just_used * 2)
    reason: Sessions with advisory locks, temporary tables, prepared statements, cursors or LISTEN are in use. If many
      sessions of a full pool were used recently, those idle for longer belong to the same active clients. If only
      a role or a database is at its limit, ending the sessions of others frees nothing.
    timeout_seconds: 5
    retries: 12
    retry_delay: 400ms
    fail_action: escalate

steps:
  - name: terminate_idle_connections
    type: sql_query
    writes: true
    query: >
      WITH unchanged AS MATERIALIZED (
        SELECT pid, due_at < extract(epoch FROM now()) AS due
        FROM unnest($1::text::int[], $2::text::float8[]) AS candidate (pid, due_at)
        JOIN pg_stat_activity a USING (pid)
        WHERE a.state = 'idle' AND a.state_change < to_timestamp($3::float8)
      ), ended AS MATERIALIZED (
        SELECT pg_terminate_backend(pid) AS done FROM unchanged WHERE due
      )
      SELECT (SELECT count(*) FROM ended WHERE done) AS terminated,
             (SELECT count(*) FROM unchanged WHERE NOT due) AS still_too_young
    bind:
      - ${checks.leaked_sessions_hold_no_state.rows[0].pids}
      - ${checks.leaked_sessions_hold_no_state.rows[0].due_at}
      - ${checks.server_files.rows[0].checked_at}
    expect_rows: 1
    expect: result.rows[0].still_too_young == 0
    reason: Ends the checked sessions that have not been used since, and waits for those that reach the threshold
      within 4 seconds. Replication and Hale's own sessions are never ended; those of superusers only if no slot is
      left and no other session can be ended.
    timeout_seconds: 10
    retries: 12
    retry_delay: 400ms
    fail_action: escalate

verification:
  - name: pool_has_room
    type: sql_query
    query: >
      SELECT count(*) AS total,
             count(*) FILTER (WHERE state = 'active') AS active,
             current_setting('max_connections')::bigint
               - current_setting('superuser_reserved_connections')::bigint AS slots,
             $1::text <> '' AND (
               EXISTS (SELECT FROM pg_roles r WHERE 'role ' || r.oid = ANY (string_to_array($1::text, ','))
                 AND r.rolconnlimit <= (SELECT count(*) FROM pg_stat_activity a WHERE a.usesysid = r.oid))
               OR EXISTS (SELECT FROM pg_database d WHERE 'database ' || d.oid = ANY (string_to_array($1::text, ','))
                 AND d.datconnlimit <= (SELECT count(*) FROM pg_stat_activity a WHERE a.datid = d.oid)))
               AS one_is_full_still
      FROM pg_stat_activity WHERE backend_type = 'client backend'
    bind: ["${checks.measure_pool.rows[0].full_by_their_own_limit}"]
    expect_rows: 1
    expect: double(result.rows[0].total) < double(result.rows[0].slots) * params.healthy_share && !result.rows[0].one_is_full_still
    timeout_seconds: 5
    retries: 8
    retry_delay: 250ms
  - name: test_new_connection
    type: sql_query
    new_connection: true
    query: SELECT 1
    expect_rows: 1
    timeout_seconds: 5
  - name: test_write_operation
    type: sql_query
    writes: true
    when: "!steps.measure_pool.rows[0].standby"
    query: CREATE TEMPORARY TABLE hale_write_probe ON COMMIT DROP AS SELECT clock_timestamp() AS written
    reason: A table of this session alone, gone with the transaction.
    timeout_seconds: 5
  - name: test_application_health
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 3
    retry_delay: 500ms

no_rollback_reason: An ended session can't be brought back; its client opens a new one by itself.
