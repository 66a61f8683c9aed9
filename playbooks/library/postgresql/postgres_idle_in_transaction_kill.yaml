metadata:
  name: postgres_idle_in_transaction_kill
  version: "2.0.0"
  summary: End PostgreSQL sessions that were abandoned in an open transaction.
  description: >
    PostgreSQL sessions sit idle in transaction: a client began a transaction and went away without commit or
    rollback. They hold row locks that others wait for, keep autovacuum from removing dead rows, and let the longest
    transaction grow without end. Ends the sessions that have been idle in transaction for too long; their open work
    is rolled back by the server.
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
  idle_seconds: { type: duration, default: 5m, min: 1, max: 86400, description: The idle time to allow. }
  when_blocking_idle_seconds:
    { type: duration, default: 30s, min: 1, max: 86400, description: The same while another session waits for it. }
  when_blocking_many_idle_seconds:
    { type: duration, default: 10s, min: 1, max: 86400, description: The same while 3 or more sessions wait. }
  superusers_too: { obsolete: true }
  spare_applications:
    type: text
    description: A regular expression for application names to leave alone. A parallel dump idles in a transaction.
    from: sparedSessions('postgresql')

diagnose:
  - name: transaction_is_abandoned
    type: sql_query
    measures: true
    recheck: true
    query: SELECT pid FROM pg_stat_activity WHERE pid = ANY ($1) AND application_name !~* $2
    bind:
      - >-
        ${facts.postgres.idle_transactions.filter(t,
        t.idle_seconds > params.idle_seconds || t.blocks > 0 && t.idle_seconds >= 1.0).map(t, t.pid)}
      - ${params.spare_applications}
    expect: "has(facts.postgres.pool) ? result.row_count > 0 : result.inconclusive"
  - name: others_wait_for_it
    type: condition
    measures: true
    weight: decisive
    when: facts.postgres.idle_transactions.exists(t, t.blocks > 0 && t.idle_seconds >= 1.0)
    condition: facts.postgres.idle_transactions.exists(t, t.blocks > 0)

pre_execution_checks:
  - { name: database_responds, type: sql_query, query: SELECT 1, timeout: 5s, fail_action: escalate }
  - name: transaction_is_open
    type: condition
    condition: size(facts.postgres.idle_transactions) > 0
    retries: 10
    retry_delay: 500ms
    fail_action: escalate
  - name: overdue
    type: sql_query
    query: >
      SELECT pid, has_state
      FROM jsonb_to_recordset($1)
        AS (pid int, application text, idle_seconds float8, blocks int, has_state bool)
      WHERE application !~* $2
        AND (idle_seconds > $3 OR blocks > 0 AND idle_seconds > $4 OR blocks >= 3 AND idle_seconds > $5)
    bind:
      - ${facts.postgres.idle_transactions}
      - ${params.spare_applications}
      - ${params.idle_seconds}
      - ${params.when_blocking_idle_seconds}
      - ${params.when_blocking_many_idle_seconds}
    expect: result.row_count > 0
    reason: No transaction has been idle for long enough. A client that is only slow gets time to commit.
    fail_action: wait
    max_wait: 60s

# Each statement leaves alone a session that has been used since the facts were read.
steps:
  - name: terminate_transactions_with_state
    type: sql_query
    impact: change
    when: checks.overdue.rows.exists(t, t.has_state)
    writes: true
    query: >
      SELECT count(*) FILTER (WHERE pg_terminate_backend(pid)) AS terminated FROM pg_stat_activity
      WHERE pid = ANY ($1) AND state LIKE 'idle in transaction%' AND state_change < to_timestamp($2)
    bind: ["${checks.overdue.rows.filter(t, t.has_state).map(t, t.pid)}", "${facts.postgres.read_at}"]
    reason: These clients lose uncommitted writes, locks, temporary tables or other session state.
  - name: terminate_forgotten_transactions
    type: sql_query
    writes: true
    query: >
      SELECT count(*) FILTER (WHERE pg_terminate_backend(pid)) AS terminated FROM pg_stat_activity
      WHERE pid = ANY ($1) AND state LIKE 'idle in transaction%' AND state_change < to_timestamp($2)
    bind: ["${checks.overdue.rows.filter(t, !t.has_state).map(t, t.pid)}", "${facts.postgres.read_at}"]
    reason: These transactions have only read, and their sessions show no state.

verification:
  - name: sessions_have_ended
    type: sql_query
    query: SELECT pid FROM pg_stat_activity WHERE pid = ANY ($1)
    bind: ["${checks.overdue.rows.map(t, t.pid)}"]
    expect_rows: 0
    retries: 8
    retry_delay: 250ms
  - name: no_session_waits_for_another_one
    type: condition
    condition: >-
      has(facts.postgres.pool) &&
      !facts.postgres.idle_transactions.exists(t, t.blocks > 0 && t.idle_seconds > params.when_blocking_idle_seconds)
    retries: 8
    retry_delay: 250ms
    hold: 1s
  - { name: test_new_connection, type: sql_query, new_connection: true, query: SELECT 1, timeout: 5s }
  - { name: test_application_health, type: http_check, when: has(service.health_url), url: "${service.health_url}",
      timeout: 5s, retries: 3 }
  - use: check_passes

no_rollback_reason: The server rolls back the transaction of an ended session. Its client has to start again.
