metadata:
  name: postgres_standby_conflict_cancel
  version: "2.0.0"
  summary: Cancel the queries that block WAL replay on a PostgreSQL standby.
  description: >
    A PostgreSQL hot standby can't replay because a long query or an open transaction on the replica conflicts with
    it: "recovery still waiting after", "recovery conflict on snapshot", the startup process waits for a lock or a
    snapshot, replication lag rises and never falls because max_standby_streaming_delay is unlimited or long. Cancels
    what has been in the way for too long on the standby, so that replay goes on and readers see fresh rows.
  tags: [postgresql, replication, standby, lag, conflict]
  impact: change
  idempotent: true
  proof: proven
  services: [postgresql]
  not_when:
    - replay is paused
    - replay runs and is only slow, as during a bulk load on the primary
    - a backup or a dump is taken from the standby
  signature:
    series:
      - { metric: database.replication_lag_seconds, direction: above }
      - { metric: "pg_replication_lag*", direction: above }
      - { metric: check.state, direction: above }
      - { metric: database.longest_transaction_seconds, direction: above }
    logs:
      - "recovery still waiting after"
      - "recovery conflict on"
      - "due to conflict with recovery"
      - "(replica|replication|standby).*(lag|behind)"
  max_route: execute
  scope: service
  max_duration: 10m
  references: [https://www.postgresql.org/docs/current/hot-standby.html#HOT-STANDBY-CONFLICT]

parameters:
  query_seconds:
    type: duration
    description: How long a transaction may stay open while replay waits.
    default: 10m
    min: 1
    max: 604800
  idle_seconds:
    type: duration
    description: How long a transaction that blocks replay may be idle.
    default: 10s
    min: 1
    max: 604800
  spare_applications:
    type: text
    description: A regular expression for application names to leave alone.
    from: sparedSessions('postgresql')

diagnose:
  - { use: postgres_replay_waits, name: replay_waits_for_a_session, measures: true }
  - name: replay_is_not_paused
    type: sql_query
    query: SELECT pg_is_in_recovery() AND NOT pg_is_wal_replay_paused() AS runs
    expect: result.rows[0].runs
  - name: server_would_keep_waiting
    type: sql_query
    query: SELECT setting::float8 / 1000 AS seconds FROM pg_settings WHERE name = 'max_standby_streaming_delay'
    expect: result.rows[0].seconds < 0 || result.rows[0].seconds > 60 || result.rows[0].seconds > params.query_seconds
    reason: With a shorter delay, the server cancels the query by itself.
  - use: postgres_replay_blockers
    name: ordinary_session_blocks_replay
    with: { seconds: "${params.query_seconds}", idle_seconds: 1s, spare: "${params.spare_applications}" }
    recheck: true

pre_execution_checks:
  - use: severity_warrants_action
  - use: postgres_replay_blockers
    name: replay_blockers
    with:
      seconds: ${params.query_seconds}
      idle_seconds: ${params.idle_seconds}
      spare: ${params.spare_applications}
    fail_action: wait
    max_wait: 60s
    reason: A client that is only slow gets time to finish.
  - use: postgres_replay_waits
    name: replay_waits
    retries: 5
    retry_delay: 500ms
    reason: Canceling queries does not help a standby that lags for another reason.

steps:
  - use: postgres_interrupt_sessions
    name: interrupt_blockers
    with: { sessions: "${checks.replay_blockers.rows}", writes: false }

verification:
  - { use: postgres_replay_advances, with: { lsn: "${checks.replay_waits.rows[0].lsn}" } }
  - { use: postgres_replay_waits, name: replay_no_longer_waits, with: { expected: false }, retries: 20, hold: 2s }
  - { name: test_new_connection, type: sql_query, new_connection: true, query: SELECT 1, timeout: 5s }
  - use: check_passes

no_rollback_reason: A query on a standby has changed nothing. Its client has to send it again.
