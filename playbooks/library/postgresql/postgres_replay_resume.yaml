metadata:
  name: postgres_replay_resume
  version: "2.0.0"
  summary: Resume WAL replay on a PostgreSQL standby that was left paused.
  description: >
    A PostgreSQL standby falls behind although it receives everything, because its WAL replay was paused by
    pg_wal_replay_pause() and nobody resumed it: a snapshot or backup job died half way, or a look at old data was
    forgotten. Replication lag rises without end, readers of the replica see stale rows. Resumes replay with
    pg_wal_replay_resume() and checks that the standby catches up.
  tags: [postgresql, replication, standby, lag, replay]
  impact: change
  idempotent: true
  proof: proven
  services: [postgresql]
  not_when:
    - replay runs and is only slow, as during a bulk load on the primary
    - recovery has paused because of insufficient parameter settings
    - the standby is delayed on purpose
  signature:
    series:
      - { metric: database.replication_lag_seconds, direction: above }
      - { metric: "pg_replication_lag*", direction: above }
      - { metric: check.state, direction: above }
    logs:
      - "recovery (has )?paused"
      - "replay (is )?paused"
      - "pausing at the end of recovery"
      - "(replica|replication|standby).*(lag|behind)"
  max_route: execute
  scope: service
  max_duration: 10m
  references: [https://www.postgresql.org/docs/current/functions-admin.html#FUNCTIONS-RECOVERY-CONTROL]

parameters:
  forgotten_after: { type: duration, default: 10m, min: 1, max: 604800, description: The age of a forgotten pause. }
  user:
    type: text
    description: The system user that the server runs as.
    from: service.user
    default: postgres
    pattern: "[a-z_][a-z0-9_-]*"

target: { user: "${params.user}" }

diagnose:
  - name: replay_is_paused
    type: sql_query
    measures: true
    query: SELECT pg_is_in_recovery() AND pg_is_wal_replay_paused() AS paused
    expect: result.rows[0].paused
  - name: wal_is_waiting
    type: sql_query
    weight: weak
    query: SELECT 1 WHERE pg_is_in_recovery() AND pg_last_wal_receive_lsn() > pg_last_wal_replay_lsn()
    expect: result.row_count == 1
  - name: no_long_reader
    type: sql_query
    query: SELECT pid FROM pg_stat_activity WHERE backend_type = 'client backend' AND xact_start < now() - interval '1s'
    expect: result.row_count == 0
  - name: pause_is_old
    type: sql_query
    recheck: true
    query: SELECT 1 WHERE pg_last_xact_replay_timestamp() >= now() - make_interval(secs => $1)
    bind: ["${params.forgotten_after}"]
    expect: result.row_count == 0

pre_execution_checks:
  - use: severity_warrants_action
  - name: settings_are_sufficient
    type: condition
    condition: "!incident.events.exists(e, e.message.matches('insufficient parameter settings|recovery is unpaused'))"
    fail_action: escalate
    reason: Such a server shuts down when it is resumed.
  - name: pause
    type: sql_query
    query: >
      SELECT pg_last_wal_replay_lsn()::text AS lsn,
             has_function_privilege('pg_wal_replay_resume()', 'EXECUTE') AS may_resume
      WHERE pg_is_wal_replay_paused() AND current_setting('recovery_min_apply_delay') = '0'
        AND coalesce(pg_last_xact_replay_timestamp() < now() - make_interval(secs => $1), true)
        AND NOT EXISTS (SELECT 1 FROM pg_settings
                        WHERE name ~ '^recovery_target(_lsn|_name|_time|_xid)?$' AND setting > '')
    bind: ["${params.forgotten_after}"]
    expect_rows: 1
    retries: 5
    fail_action: escalate
    reason: A recent pause or a delayed standby is deliberate, and a restore that has reached its target is promoted.
  - name: standby_is_not_in_use
    type: sql_query
    query: >
      SELECT pid FROM pg_stat_activity
      WHERE backend_type = 'client backend' AND (application_name = 'psql' OR xact_start < now() - interval '1s')
    expect_rows: 0
    retries: 2
    retry_delay: 300ms
    fail_action: escalate
    reason: An operator may be rescuing data that the primary has lost, and that replay would delete here too.
  - { use: postgres_psql_reaches_server, when: "!checks.pause.rows[0].may_resume" }

steps:
  - name: resume_replay
    type: sql_query
    when: checks.pause.rows[0].may_resume
    reverses: WAL replay was paused
    query: SELECT pg_wal_replay_resume()
  - name: resume_as_superuser
    type: sql_query
    when: "!checks.pause.rows[0].may_resume"
    reverses: WAL replay was paused
    as_owner: true
    port: ${checks.server.rows[0].port}
    writes: true
    query: SELECT pg_wal_replay_resume()

verification:
  - { name: replay_runs, type: sql_query, query: SELECT 1 WHERE pg_is_wal_replay_paused(), expect_rows: 0, hold: 2s }
  - { use: postgres_replay_advances, with: { lsn: "${checks.pause.rows[0].lsn}" } }
  - { name: test_new_connection, type: sql_query, new_connection: true, query: SELECT 1, timeout: 5s }
  - { use: check_passes, fail_action: escalate, reason: A standby that is catching up must not be paused again. }

rollback:
  - name: pause_replay
    type: sql_query
    when: checks.pause.rows[0].may_resume
    undoes: resume_replay
    query: SELECT pg_wal_replay_pause()
  - name: pause_as_superuser
    type: sql_query
    when: "!checks.pause.rows[0].may_resume"
    undoes: resume_as_superuser
    as_owner: true
    port: ${checks.server.rows[0].port}
    writes: true
    query: SELECT pg_wal_replay_pause()
