metadata:
  name: postgres_prepared_transaction_rollback
  version: "1.1.0"
  description: >
    An orphaned two-phase transaction of PostgreSQL holds its locks and the xmin horizon: PREPARE
    TRANSACTION was never followed by COMMIT PREPARED because the transaction manager died.
    Statements wait though no session blocks them, vacuum removes nothing, "there are old prepared
    transactions" is hinted. Names the oldest prepared transaction and rolls it back after a person
    agreed, for its other half may have been committed elsewhere.
  tags: [postgresql, transactions, locks, two-phase]
  impact: change
  idempotent: true
  services: [postgresql]
  not_when:
    - the transaction manager is up and will resolve it
  signature:
    series:
      - { metric: database.waiting_locks, direction: above }
      - { metric: "pg_prepared_xacts*", direction: above }
    logs:
      - "(old|orphaned|stale) prepared transactions?"
      - "maximum number of prepared transactions reached"
      - "still waiting for [A-Za-z]+Lock"
  max_route: ask
  scope: service
  max_duration: 2m
  references:
    - https://www.postgresql.org/docs/current/sql-prepare-transaction.html
    - https://www.postgresql.org/docs/current/view-pg-prepared-xacts.html

parameters:
  client:
    type: text_list
    description: How psql reaches the database as the owner of the transaction or a superuser.
    from: service.psql_connect
    default: ["-d", "postgres"]
  older_than:
    type: duration
    description: A transaction that has been prepared for longer than this is taken for orphaned.
    default: 1h
    min: 10
    max: 31536000

diagnose:
  - name: an_old_prepared_transaction_is_open
    type: sql_query
    query: >
      SELECT count(*) AS old FROM pg_prepared_xacts
      WHERE prepared < clock_timestamp() - make_interval(secs => $1::float8)
    bind: ["${params.older_than}"]
    expect: result.rows[0].old > 0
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
  - name: the_oldest
    type: sql_query
    query: >
      SELECT gid, quote_literal(gid) AS literal, database::text AS database
      FROM pg_prepared_xacts
      WHERE prepared < clock_timestamp() - make_interval(secs => $1::float8)
      ORDER BY prepared LIMIT 1
    bind: ["${params.older_than}"]
    expect_rows: 1
    timeout_seconds: 5

steps:
  - name: roll_it_back
    type: command
    argv: [psql, "${params.client}", -d, "${checks.the_oldest.rows[0].database}", --no-psqlrc, -v, ON_ERROR_STOP=1, -c, "ROLLBACK PREPARED ${checks.the_oldest.rows[0].literal}"]
    timeout_seconds: 30
    fail_action: escalate

verification:
  - name: it_is_gone
    type: sql_query
    query: SELECT gid FROM pg_prepared_xacts WHERE gid = $1::text
    bind: ["${checks.the_oldest.rows[0].gid}"]
    expect_rows: 0
    timeout_seconds: 5
    retries: 3
    hold: 2s

no_rollback_reason: What was rolled back is gone; that is why a person is asked.
