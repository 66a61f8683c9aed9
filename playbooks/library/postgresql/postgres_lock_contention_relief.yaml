metadata:
  name: postgres_lock_contention_relief
  version: "2.0.0"
  summary: Cancel the statement at the head of a PostgreSQL lock queue.
  description: >
    PostgreSQL statements queue behind a lock: waiting locks rise, one session blocks many others, deadlocks are
    detected and "still waiting for ShareLock", "AccessExclusiveLock" or "canceling statement due to lock timeout"
    appear in the log. Finds the session at the head of the queue and cancels its statement if that only reads, or
    ends it where it is idle in transaction.
  tags: [postgresql, locks, deadlock, blocking]
  impact: change
  idempotent: true
  proof: proven
  services: [postgresql]
  aliases: [cockroachdb, yugabytedb]
  not_when: [a schema migration runs and may take its time, the blocker is idle in transaction]
  signature:
    series:
      - { metric: database.longest_lock_wait_seconds, direction: above }
      - { metric: database.waiting_locks, direction: above }
      - { metric: check.state, direction: above }
      - { metric: database.deadlocks, direction: above }
      - { metric: "pg_locks_count*", direction: above }
    logs: ["still waiting for [A-Za-z]+Lock", "deadlock detected", "due to lock timeout"]
  max_route: execute
  scope: service
  max_duration: 5m
  references: [https://www.postgresql.org/docs/current/functions-info.html#FUNCTIONS-INFO-SESSION]

parameters:
  blocking_seconds: { type: duration, default: 60s, min: 1, max: 86400, description: How long others must wait. }
  spare_applications:
    type: text
    description: A regular expression for application names to leave alone.
    from: sparedSessions('postgresql')
  writers_too: { type: boolean, default: false, description: Whether to cancel statements that have written. }
  clients_give_up:
    type: boolean
    description: Whether the waiting clients time out. If so, the age of the blocking statement counts instead.
    from: incident.events.exists(e, e.kind == 'check_failed' && e.fields.cause == 'timeout')
    default: false
  sleeping_seconds: { obsolete: true }
  asleep: { obsolete: true }
  locking_read: { obsolete: true }

# Advisory locks follow the application's own rules. A blocker with the ID 0 is a prepared transaction.
diagnose:
  - name: statements_are_queued
    type: sql_query
    measures: true
    recheck: true
    query: >
      SELECT pid FROM pg_stat_activity
      WHERE wait_event_type = 'Lock' AND wait_event <> 'advisory' AND 0 <> ALL (pg_blocking_pids(pid))
        AND ($1 OR state_change < now() - interval '2s')
    bind: ["${params.clients_give_up}"]
    expect: result.row_count > 0
  - name: running_statement_heads_the_queue
    type: sql_query
    recheck: true
    query: >
      WITH waiting AS (SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND wait_event <> 'advisory')
      SELECT pid FROM pg_stat_activity
      WHERE pid IN (SELECT unnest(pg_blocking_pids(pid)) FROM waiting EXCEPT SELECT pid FROM waiting)
        AND backend_type = 'client backend' AND state = 'active' AND query_start < now() - interval '2s'
        AND application_name !~* $1 AND (backend_xid IS NULL OR $2)
    bind: ["${params.spare_applications}", "${params.writers_too}"]
    expect: result.row_count > 0

pre_execution_checks:
  - name: queue_still_exists
    type: sql_query
    query: SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND wait_event <> 'advisory'
    expect: result.row_count > 0
    retries: 20
    retry_delay: 500ms
  - name: blockers
    type: sql_query
    query: >
      WITH waiting AS (
        SELECT pid AS waiter, unnest(pg_blocking_pids(pid)) AS blocker, state_change AS since
        FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND wait_event <> 'advisory'
      )
      SELECT DISTINCT pid, concat(state_change, backend_xid) AS marker
      FROM pg_stat_activity JOIN waiting ON blocker = pid JOIN pg_roles ON pg_roles.oid = usesysid
      WHERE pid NOT IN (SELECT waiter FROM waiting) AND backend_type = 'client backend'
        AND NOT rolsuper AND NOT rolreplication AND application_name !~* $2
        AND (backend_xid IS NULL OR state LIKE 'idle in transaction%' OR $3)
        AND least(since, CASE WHEN $4 THEN state_change END) <= now() - make_interval(secs => $1)
    bind:
      - ${params.blocking_seconds}
      - ${params.spare_applications}
      - ${params.writers_too}
      - ${params.clients_give_up}
    expect: result.row_count > 0
    retries: 60
    retry_delay: 1300ms
    fail_action: escalate
    reason: The queue gets `blocking_seconds` to clear. An active writer or a superuser is left to an operator.

steps:
  - { use: postgres_interrupt_sessions, name: release_locks, with: { sessions: "${checks.blockers.rows}" } }

verification:
  - name: queue_has_cleared
    type: sql_query
    query: >
      SELECT pid FROM pg_stat_activity
      WHERE wait_event_type = 'Lock' AND wait_event <> 'advisory' AND state_change < now() - make_interval(secs => $1)
    bind: ["${params.blocking_seconds}"]
    expect_rows: 0
    retries: 15
  - { name: test_new_connection, type: sql_query, new_connection: true, query: SELECT 1, timeout: 5s }
  - use: check_passes

no_rollback_reason: The server rolls back the interrupted transaction. Its client has to start again.
