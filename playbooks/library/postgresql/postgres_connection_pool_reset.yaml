metadata:
  name: postgres_connection_pool_reset
  version: "1.4.0"
  description: >
    The PostgreSQL connection pool is exhausted because clients leak idle sessions: connections
    are close to or at max_connections, utilization is near 100 percent, most sessions are idle,
    no connection slots are left, and new clients are refused with "sorry, too many clients already" or "remaining connection
    slots are reserved". Ends sessions that have been idle for too long, or most of which only sleep, never those at work, and
    proves with a new connection, a write and the application's health check that clients are
    served again.
  tags: [postgresql, connections, pool, idle, leak]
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
    description: The same while no slot is left and new clients are being refused. A pool that
      loses idle sessions opens new ones; a client that is refused has nothing.
    default: 3s
    min: 1
    max: 3600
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
    ripens: true
  - name: most_sessions_are_idle
    type: sql_query
    query: >
      SELECT count(*) FILTER (WHERE (state = 'idle' AND query !~* '(^|;|[*]/)[[:space:]]*LISTEN[[:space:]]'
               OR state = 'active' AND wait_event = 'PgSleep' AND xact_start = query_start
               AND query ~* '^[[:space:]]*SELECT[[:space:]]+pg_sleep[[:space:]]*[(][[:space:]]*([3-9][0-9]|[0-9]{3,})([.][0-9]*)?[[:space:]]*[)][[:space:]]*;?[[:space:]]*$'
               AND (SELECT 2 * count(*) FILTER (WHERE s.wait_event = 'PgSleep') > count(*) FROM pg_stat_activity s WHERE s.backend_type = 'client backend'))) AS idle, count(*) AS total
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
             count(*) FILTER (WHERE (state = 'idle' AND query !~* '(^|;|[*]/)[[:space:]]*LISTEN[[:space:]]'
               OR state = 'active' AND wait_event = 'PgSleep' AND xact_start = query_start
               AND query ~* '^[[:space:]]*SELECT[[:space:]]+pg_sleep[[:space:]]*[(][[:space:]]*([3-9][0-9]|[0-9]{3,})([.][0-9]*)?[[:space:]]*[)][[:space:]]*;?[[:space:]]*$'
               AND (SELECT 2 * count(*) FILTER (WHERE s.wait_event = 'PgSleep') > count(*) FROM pg_stat_activity s WHERE s.backend_type = 'client backend'))) AS idle,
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
             ELSE '' END AS full_by_their_own_limit,
             extract(epoch FROM clock_timestamp())::float8 AS measured_at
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
        WHERE a.backend_type = 'client backend' AND (a.state = 'idle' AND a.query !~* '(^|;|[*]/)[[:space:]]*LISTEN[[:space:]]'
            OR a.state = 'active' AND a.wait_event = 'PgSleep' AND a.xact_start = a.query_start
            AND a.query ~* '^[[:space:]]*SELECT[[:space:]]+pg_sleep[[:space:]]*[(][[:space:]]*([3-9][0-9]|[0-9]{3,})([.][0-9]*)?[[:space:]]*[)][[:space:]]*;?[[:space:]]*$'
            AND (SELECT 2 * count(*) FILTER (WHERE s.wait_event = 'PgSleep') > count(*) FROM pg_stat_activity s WHERE s.backend_type = 'client backend'))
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
             count(*) FILTER (WHERE application_name NOT ILIKE 'hale%'
               AND (state = 'idle' AND query !~* '(^|;|[*]/)[[:space:]]*LISTEN[[:space:]]'
                 OR state = 'active' AND wait_event = 'PgSleep' AND xact_start = query_start
                 AND query ~* '^[[:space:]]*SELECT[[:space:]]+pg_sleep[[:space:]]*[(][[:space:]]*([3-9][0-9]|[0-9]{3,})([.][0-9]*)?[[:space:]]*[)][[:space:]]*;?[[:space:]]*$'
                 AND (SELECT 2 * count(*) FILTER (WHERE s.wait_event = 'PgSleep') > count(*) FROM pg_stat_activity s WHERE s.backend_type = 'client backend'))
               AND pid NOT IN (SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND granted AND pid IS NOT NULL)
               AND state_change < clock_timestamp() - make_interval(secs =>
                 CASE WHEN exhausted THEN least($1::float8, $2::float8) ELSE $1::float8 END)) AS left_idle,
             count(*) FILTER (WHERE state = 'idle' AND application_name NOT ILIKE 'hale%'
               AND query !~* '(^|;|[*]/)[[:space:]]*LISTEN[[:space:]]'
               AND state_change >= clock_timestamp() - make_interval(secs => least($1::float8, $2::float8))) AS just_used
      FROM pg_stat_activity CROSS JOIN pool WHERE backend_type = 'client backend'
    bind:
      - ${params.idle_seconds}
      - ${params.when_exhausted_idle_seconds}
      - ${checks.measure_pool.rows[0].full_by_their_own_limit}
      - ${checks.measure_pool.rows[0].exhausted}
    expect_rows: 1
    expect: >-
      result.rows[0].left_idle > 0 &&
      (checks.measure_pool.rows[0].full_by_their_own_limit != '' || result.rows[0].left_idle * 20 >= result.rows[0].total) &&
      (!checks.measure_pool.rows[0].exhausted || result.rows[0].left_idle >= result.rows[0].just_used * 2)
    reason: Sessions that rest for a moment between two requests belong to clients at work; to end them frees nothing.
      Where many of a full pool were used just now, those that rest for longer belong to the same clients.
    timeout_seconds: 5
    retries: 12
    retry_delay: 400ms
    fail_action: escalate

steps:
  - name: terminate_idle_connections
    type: sql_query
    writes: true
    query: >
      WITH pool AS (
        SELECT count(*) AS total,
               current_setting('max_connections')::bigint
                 - current_setting('superuser_reserved_connections')::bigint AS slots
        FROM pg_stat_activity WHERE backend_type = 'client backend'
      ), urgency AS (
        SELECT total, slots, $4::boolean OR total >= slots - 2 AS exhausted,
               string_to_array($6::text, ',') AS full_ones FROM pool
      ), idle AS MATERIALIZED (
        SELECT a.pid, r.rolsuper, a.state_change,
               a.state_change < clock_timestamp() - make_interval(secs =>
                 CASE WHEN u.exhausted OR o.of_a_full_one THEN least($1::float8, $2::float8)
                      ELSE $1::float8 END) AS leaked,
               u.exhausted OR o.of_a_full_one AS urgent
        FROM pg_stat_activity a
        JOIN pg_roles r ON r.oid = a.usesysid
        CROSS JOIN urgency u
        CROSS JOIN LATERAL (SELECT 'role ' || a.usesysid = ANY (u.full_ones)
                                OR 'database ' || a.datid = ANY (u.full_ones) AS of_a_full_one) o
        WHERE a.backend_type = 'client backend'
          AND (a.state = 'idle' AND a.query !~* '(^|;|[*]/)[[:space:]]*LISTEN[[:space:]]'
            OR a.state = 'active' AND a.wait_event = 'PgSleep' AND a.xact_start = a.query_start
            AND a.query ~* '^[[:space:]]*SELECT[[:space:]]+pg_sleep[[:space:]]*[(][[:space:]]*([3-9][0-9]|[0-9]{3,})([.][0-9]*)?[[:space:]]*[)][[:space:]]*;?[[:space:]]*$'
            AND (SELECT 2 * count(*) FILTER (WHERE s.wait_event = 'PgSleep') > count(*) FROM pg_stat_activity s WHERE s.backend_type = 'client backend'))
          AND a.pid <> pg_backend_pid()
          AND (r.rolsuper OR NOT r.rolreplication)
          AND a.pid NOT IN (SELECT pid FROM pg_stat_replication)
          AND a.pid NOT IN (SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND granted AND pid IS NOT NULL)
          AND a.application_name NOT ILIKE 'hale%'
      ), candidates AS MATERIALIZED (
        SELECT idle.* FROM idle CROSS JOIN urgency u
        WHERE NOT idle.rolsuper
           OR ($3::boolean AND u.exhausted
               AND (SELECT rolsuper FROM pg_roles WHERE rolname = current_user)
               AND NOT EXISTS (SELECT FROM idle ordinary WHERE NOT ordinary.rolsuper))
      ), ended AS MATERIALIZED (
        SELECT pg_terminate_backend(pid) AS done FROM candidates WHERE leaked
      )
      SELECT (SELECT count(*) FROM ended WHERE done) AS terminated,
             (SELECT count(*) FROM candidates
              WHERE urgent AND NOT leaked AND state_change < to_timestamp($5::float8)) AS still_too_young,
             total AS total_before, slots, exhausted OR full_ones <> '{}' AS exhausted
      FROM urgency
    bind:
      - ${params.idle_seconds}
      - ${params.when_exhausted_idle_seconds}
      - ${params.superusers_last}
      - ${checks.measure_pool.rows[0].exhausted}
      - ${checks.measure_pool.rows[0].measured_at}
      - ${checks.measure_pool.rows[0].full_by_their_own_limit}
    expect_rows: 1
    expect: >-
      !result.rows[0].exhausted || result.rows[0].still_too_young == 0 ||
      (params.when_exhausted_idle_seconds > 4.0 &&
       double(result.rows[0].total_before - result.rows[0].terminated)
         < double(result.rows[0].slots) * params.healthy_share)
    reason: Only sessions that do nothing and hold neither a transaction nor an advisory lock; never those that wait for
      notifications (LISTEN), of replication or of Hale, and those of superusers only where no slot is left and nobody else holds an idle one.
      Of an exhausted pool the leaked sessions may be younger than the threshold; those that were
      idle when the run began are given until they reach it.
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
