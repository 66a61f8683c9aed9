metadata:
  name: postgres_idle_in_transaction_kill
  version: "1.5.0"
  description: >
    PostgreSQL sessions sit idle in transaction: a client began a transaction and went away
    without commit or rollback. They hold row locks that others wait for, keep autovacuum from
    removing dead rows, and let the longest transaction grow without end. Ends the sessions that
    have been idle in transaction for too long; their open work is rolled back by the server.
  tags: [postgresql, transactions, locks, idle]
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
    expect: "result.rows[0].forgotten > 0 ? true : result.rows[0].in_the_way > 0 ? result.can_not_be_told : false"
    reason: Whether one that has just got into somebody's way is forgotten shows a moment later; on a busy server each
      is in somebody's way for some milliseconds between two statements. Of a superuser's, which
      may hold the snapshot of a dump, only those count that others wait for.
    ripens: true
  - name: others_wait_for_it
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

steps:
  - name: terminate_forgotten_transactions
    type: sql_query
    writes: true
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
      ), ended AS MATERIALIZED (
        SELECT pg_terminate_backend(a.pid) AS done
        FROM pg_stat_activity a
        JOIN pg_roles r ON r.oid = a.usesysid
        WHERE a.backend_type = 'client backend'
          AND a.state LIKE 'idle in transaction%'
          AND a.pid <> pg_backend_pid()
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
      )
      SELECT count(*) FILTER (WHERE done) AS terminated FROM ended
    bind:
      - ${params.idle_seconds}
      - ${params.when_blocking_idle_seconds}
      - ${params.spare_applications}
      - ${params.when_blocking_many_idle_seconds}
      - "${params.superusers_too && !checks.who_sits_at_a_client.stdout.matches('(?m)^(pts|tty)')}"
    expect_rows: 1
    expect: result.rows[0].terminated > 0
    retries: 40
    retry_delay: 400ms
    reason: Who waits may have given up a moment ago, and comes back.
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
