metadata:
  name: postgres_idle_in_transaction_kill
  version: "1.6.0"
  description: >
    PostgreSQL sessions sit idle in transaction: a client began a transaction and went away
    without commit or rollback. They hold row locks that others wait for, keep autovacuum from
    removing dead rows, and let the longest transaction grow without end. Ends the sessions that
    have been idle in transaction for too long; their open work is rolled back by the server.
  tags: [postgresql, transactions, locks, idle]
  impact: routine
  idempotent: true
  proof: proven
  services: [postgresql]
  aliases: [cockroachdb, yugabytedb]
  not_when:
    - the long transaction is an active query, a dump or a backup
    - the head of the lock queue is a running statement
  signature:
    series:
      - { metric: database.longest_lock_wait_seconds, direction: above }
      - { metric: database.connections_idle_in_transaction, direction: above }
      - { metric: database.longest_transaction_seconds, direction: above }
      - { metric: database.waiting_locks, direction: above }
      - { metric: "pg_stat_activity_max_tx_duration*", direction: above }
      - { metric: check.state, direction: above }
    logs:
      - "terminating connection due to idle-in-transaction timeout"
      - "idle in transaction"
  max_route: execute
  scope: service
  max_duration: 4m
  references:
    - https://www.postgresql.org/docs/current/monitoring-stats.html#MONITORING-PG-STAT-ACTIVITY-VIEW
  compliance: [soc2_cc7.4]

parameters:
  idle_seconds:
    type: duration
    description: A transaction that nobody has used for longer than this is taken for forgotten.
    default: 5m
    min: 1
    max: 86400
  when_blocking_idle_seconds:
    type: duration
    description: The same for a session that others are waiting for.
    default: 30s
    min: 1
    max: 86400
  when_blocking_many_idle_seconds:
    type: duration
    description: The same for a session that three or more are waiting for, be it behind each other, which is when a table stands still.
    default: 10s
    min: 1
    max: 86400
  superusers_too:
    type: boolean
    description: Whether what a script of a superuser left open on this host, and others wait for, is ended as well while
      nobody sits at a terminal with a client.
    default: true
  spare_applications:
    type: text
    description: A regular expression over application names that are left alone. The leader of a
      parallel dump is idle in transaction for as long as its workers copy.
    default: "^(hale|pg_dump|pg_basebackup|pgbackrest|barman)"

diagnose:
  - name: a_transaction_is_forgotten
    measures: true
    type: sql_query
    query: >
      WITH waiting AS (
        SELECT DISTINCT unnest(pg_blocking_pids(pid)) AS blocker
        FROM pg_stat_activity WHERE wait_event_type = 'Lock'
      )
      SELECT count(*) FILTER (WHERE a.state_change < clock_timestamp() - make_interval(secs => $1::float8)
               OR a.state_change < clock_timestamp() - interval '1s'
                  AND a.pid IN (SELECT blocker FROM waiting)) AS forgotten,
             count(*) FILTER (WHERE a.state_change < clock_timestamp() - interval '250ms'
               AND a.pid IN (SELECT blocker FROM waiting)) AS in_the_way
      FROM pg_stat_activity a
      JOIN pg_roles r ON r.oid = a.usesysid
      WHERE a.backend_type = 'client backend'
        AND a.state LIKE 'idle in transaction%'
        AND (NOT r.rolsuper AND NOT r.rolreplication
             OR r.rolsuper AND a.client_addr IS NULL AND a.application_name = 'psql'
             AND a.pid IN (SELECT blocker FROM waiting))
        AND a.application_name !~* $2::text
    bind:
      - ${params.idle_seconds}
      - ${params.spare_applications}
    expect: "result.rows[0].forgotten > 0 ? true : result.rows[0].in_the_way > 0 ? result.inconclusive : false"
    reason: Whether one that has just got into somebody's way is forgotten shows a moment later; on a busy server each
      is in somebody's way for some milliseconds between two statements. Of a superuser's, which
      may hold the snapshot of a dump, only those count that others wait for.
    recheck: true
  - name: others_wait_for_it
    measures: true
    type: sql_query
    query: >
      SELECT count(*) AS n FROM pg_stat_activity
      WHERE state LIKE 'idle in transaction%' AND state_change < clock_timestamp() - interval '1s'
        AND pid IN (SELECT unnest(pg_blocking_pids(pid)) FROM pg_stat_activity WHERE wait_event_type = 'Lock')
    expect: "result.rows[0].n > 0 ? true : null"
    weight: decisive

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
  - name: database_answers
    type: sql_query
    query: SELECT 1
    expect_rows: 1
    timeout_seconds: 5
    fail_action: escalate
    reason: A database that does not answer has another problem.
  - name: who_sits_at_a_client
    type: command
    argv: [find, /proc, -mindepth, "3", -maxdepth, "3", -path, "/proc/[0-9]*/fd/0", "(", -lname, "/dev/pts/*", -o, -lname, "/dev/tty*", ")",
      -execdir, grep, -qxE, "psql|pgcli", ../comm, ";", -printf, "pts\n"]
    expect_exit: [0, 1]
    timeout_seconds: 5
    fail_action: escalate
  - name: measure_transactions
    type: sql_query
    query: >
      SELECT count(*) AS idle_in_transaction,
             coalesce(max(extract(epoch FROM clock_timestamp() - state_change)), 0)::bigint AS longest_seconds
      FROM pg_stat_activity a
      JOIN pg_roles r ON r.oid = a.usesysid
      WHERE a.backend_type = 'client backend' AND a.state LIKE 'idle in transaction%'
        AND (NOT r.rolsuper AND NOT r.rolreplication
             OR r.rolsuper AND a.client_addr IS NULL AND a.application_name = 'psql'
             AND $2::boolean AND (SELECT rolsuper FROM pg_roles WHERE rolname = current_user))
        AND a.application_name !~* $1::text
    bind:
      - ${params.spare_applications}
      - "${params.superusers_too && !checks.who_sits_at_a_client.stdout.matches('(?m)^(pts|tty)')}"
    expect_rows: 1
    expect: result.rows[0].idle_in_transaction > 0
    timeout_seconds: 5
    retries: 10
    retry_delay: 1s
    reason: Otherwise the long transaction is at work, or it is a superuser's who sits at a terminal or whom Hale's role
      may not end, and a person has to decide.
    fail_action: escalate
  - name: one_is_forgotten
    type: sql_query
    query: >
      WITH RECURSIVE waits AS (
        SELECT DISTINCT blocker, pid
        FROM pg_stat_activity, unnest(pg_blocking_pids(pid)) AS blocker
        WHERE wait_event_type = 'Lock'
      ), queue AS (
        SELECT blocker, pid FROM waits WHERE blocker NOT IN (SELECT pid FROM waits)
        UNION
        SELECT queue.blocker, waits.pid FROM queue JOIN waits ON waits.blocker = queue.pid
      ), waiting AS (
        SELECT blocker, count(*) AS sessions FROM queue GROUP BY blocker
      )
      SELECT count(*) AS forgotten
      FROM pg_stat_activity a
      JOIN pg_roles r ON r.oid = a.usesysid
      WHERE a.backend_type = 'client backend'
        AND a.state LIKE 'idle in transaction%'
        AND (NOT r.rolsuper AND NOT r.rolreplication
             OR r.rolsuper AND a.client_addr IS NULL AND a.application_name = 'psql'
             AND a.pid IN (SELECT blocker FROM waiting)
             AND $5::boolean AND (SELECT rolsuper FROM pg_roles WHERE rolname = current_user))
        AND a.application_name !~* $3::text
        AND a.state_change < clock_timestamp() - make_interval(secs =>
              CASE WHEN a.pid IN (SELECT blocker FROM waiting WHERE sessions >= 3)
                   THEN least($1::float8, $2::float8, $4::float8)
                   WHEN a.pid IN (SELECT blocker FROM waiting)
                   THEN least($1::float8, $2::float8) ELSE $1::float8 END)
    bind:
      - ${params.idle_seconds}
      - ${params.when_blocking_idle_seconds}
      - ${params.spare_applications}
      - ${params.when_blocking_many_idle_seconds}
      - "${params.superusers_too && !checks.who_sits_at_a_client.stdout.matches('(?m)^(pts|tty)')}"
    expect_rows: 1
    expect: result.rows[0].forgotten > 0
    timeout_seconds: 5
    fail_action: wait
    max_wait_seconds: 60
    reason: A client that is only slow gets the time to commit; if it does, nothing is ended.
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
  - name: due_transactions
    type: sql_query
    query: >
      WITH RECURSIVE temporary_files AS (
        SELECT DISTINCT m[1]::oid AS datid, m[2]::int AS backend
        FROM regexp_matches($1::text, '([0-9]+)/t([0-9]+)_', 'g') AS m
      ), temporary_tables AS (
        SELECT DISTINCT c.relowner AS owner, substring(n.nspname FROM '[0-9]+$')::int AS backend
        FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.relpersistence = 't'
      ), with_state AS (
        SELECT pid FROM pg_locks WHERE granted AND pid IS NOT NULL AND locktype <> 'virtualxid'
          AND (locktype = 'advisory' OR mode NOT IN ('AccessShareLock', 'SIReadLock'))
        UNION
        SELECT pid FROM pg_stat_activity
        WHERE backend_xid IS NOT NULL
           OR query ~* '(^|;|[*]/|\n)\s*(LISTEN|PREPARE(?!\s+TRANSACTION\M)|EXECUTE|DECLARE|FETCH|MOVE)\M'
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
      ), waits AS (
        SELECT DISTINCT blocker, pid
        FROM pg_stat_activity, unnest(pg_blocking_pids(pid)) AS blocker
        WHERE wait_event_type = 'Lock'
      ), queue AS (
        SELECT blocker, pid FROM waits WHERE blocker NOT IN (SELECT pid FROM waits)
        UNION
        SELECT queue.blocker, waits.pid FROM queue JOIN waits ON waits.blocker = queue.pid
      ), waiting AS (
        SELECT blocker, count(*) AS sessions FROM queue GROUP BY blocker
      ), due AS (
        SELECT a.pid, EXISTS (SELECT FROM with_state s WHERE s.pid = a.pid) AS has_state
        FROM pg_stat_activity a
        JOIN pg_roles r ON r.oid = a.usesysid
        WHERE a.backend_type = 'client backend'
          AND a.state LIKE 'idle in transaction%'
          AND (NOT r.rolsuper AND NOT r.rolreplication
               OR r.rolsuper AND a.client_addr IS NULL AND a.application_name = 'psql'
               AND a.pid IN (SELECT blocker FROM waiting)
               AND $7::boolean AND (SELECT rolsuper FROM pg_roles WHERE rolname = current_user))
          AND a.application_name !~* $5::text
          AND a.state_change < to_timestamp($2::float8)
          AND a.state_change < clock_timestamp() - make_interval(secs =>
                CASE WHEN a.pid IN (SELECT blocker FROM waiting WHERE sessions >= 3)
                     THEN least($3::float8, $4::float8, $6::float8)
                     WHEN a.pid IN (SELECT blocker FROM waiting)
                     THEN least($3::float8, $4::float8) ELSE $3::float8 END)
      )
      SELECT count(*) AS total, count(*) FILTER (WHERE has_state) AS with_state,
             coalesce(array_agg(pid) FILTER (WHERE has_state), '{}')::text AS pids_with_state,
             coalesce(array_agg(pid) FILTER (WHERE NOT has_state), '{}')::text AS pids_without_state
      FROM due
    bind:
      - >-
        ${checks.server_files.rows[0].listable ? checks.temporary_files_by_sql.rows[0].files :
        !checks.server_files.rows[0].directory.startsWith('/') ? '' :
        checks.temporary_files_on_disk.?dropped_bytes.orValue(0) > 0 ? 'truncated' : checks.temporary_files_on_disk.stdout}
      - ${checks.server_files.rows[0].checked_at}
      - ${params.idle_seconds}
      - ${params.when_blocking_idle_seconds}
      - ${params.spare_applications}
      - ${params.when_blocking_many_idle_seconds}
      - "${params.superusers_too && !checks.who_sits_at_a_client.stdout.matches('(?m)^(pts|tty)')}"
    expect_rows: 1
    expect: result.rows[0].total > 0
    retries: 40
    retry_delay: 400ms
    reason: A blocked client may have timed out a moment ago and will retry.
    timeout_seconds: 10
    fail_action: escalate

steps:
  - name: terminate_transactions_with_state
    impact: change
    type: sql_query
    writes: true
    when: checks.due_transactions.rows[0].with_state > 0
    query: >
      WITH unchanged AS MATERIALIZED (
        SELECT pid FROM pg_stat_activity
        WHERE pid = ANY ($1::text::int[]) AND state LIKE 'idle in transaction%'
          AND state_change < to_timestamp($2::float8)
      )
      SELECT count(*) FILTER (WHERE pg_terminate_backend(pid)) AS terminated FROM unchanged
    bind:
      - ${checks.due_transactions.rows[0].pids_with_state}
      - ${checks.server_files.rows[0].checked_at}
    expect_rows: 1
    reason: These clients lose uncommitted writes, locks, temporary tables or other session state.
    timeout_seconds: 10
    fail_action: escalate
  - name: terminate_forgotten_transactions
    type: sql_query
    writes: true
    query: >
      WITH unchanged AS MATERIALIZED (
        SELECT pid FROM pg_stat_activity
        WHERE pid = ANY ($1::text::int[]) AND state LIKE 'idle in transaction%'
          AND state_change < to_timestamp($2::float8)
      )
      SELECT count(*) FILTER (WHERE pg_terminate_backend(pid)) AS terminated FROM unchanged
    bind:
      - ${checks.due_transactions.rows[0].pids_without_state}
      - ${checks.server_files.rows[0].checked_at}
    expect_rows: 1
    expect: >-
      result.rows[0].terminated > 0 ||
      checks.due_transactions.rows[0].with_state > 0 && steps.terminate_transactions_with_state.rows[0].terminated > 0
    reason: These transactions have only read, and their sessions show no state.
    timeout_seconds: 10
    fail_action: escalate

verification:
  - name: no_forgotten_transaction_is_left
    type: sql_query
    query: >
      SELECT count(*) AS remaining
      FROM pg_stat_activity a
      JOIN pg_roles r ON r.oid = a.usesysid
      WHERE a.backend_type = 'client backend'
        AND a.state LIKE 'idle in transaction%'
        AND NOT r.rolsuper AND NOT r.rolreplication
        AND a.application_name !~* $2::text
        AND a.state_change < clock_timestamp() - make_interval(secs => $1::float8)
    bind:
      - ${params.idle_seconds}
      - ${params.spare_applications}
    expect_rows: 1
    expect: result.rows[0].remaining == 0
    timeout_seconds: 5
    retries: 8
    retry_delay: 250ms
  - name: nobody_waits_for_one
    type: sql_query
    query: >
      WITH waiting AS (
        SELECT DISTINCT unnest(pg_blocking_pids(pid)) AS blocker
        FROM pg_stat_activity WHERE wait_event_type = 'Lock'
      )
      SELECT count(*) AS blocking
      FROM pg_stat_activity a
      JOIN pg_roles r ON r.oid = a.usesysid
      WHERE a.backend_type = 'client backend'
        AND a.state LIKE 'idle in transaction%'
        AND (NOT r.rolsuper AND NOT r.rolreplication
             OR r.rolsuper AND a.client_addr IS NULL AND a.application_name = 'psql'
             AND $3::boolean AND (SELECT rolsuper FROM pg_roles WHERE rolname = current_user))
        AND a.application_name !~* $2::text
        AND a.state_change < clock_timestamp() - make_interval(secs => $1::float8)
        AND a.pid IN (SELECT blocker FROM waiting)
    bind:
      - ${params.when_blocking_idle_seconds}
      - ${params.spare_applications}
      - "${params.superusers_too && !checks.who_sits_at_a_client.stdout.matches('(?m)^(pts|tty)')}"
    expect_rows: 1
    expect: result.rows[0].blocking == 0
    timeout_seconds: 5
    retries: 8
    retry_delay: 250ms
    hold: 2s
  - name: test_new_connection
    type: sql_query
    new_connection: true
    query: SELECT 1
    expect_rows: 1
    timeout_seconds: 5
  - name: test_application_health
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 3
  - name: the_check_is_content
    type: metric_check
    when: "incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))"
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 60
    retry_delay: 1s

no_rollback_reason: The server rolls back what an ended session left open; the client begins anew.
