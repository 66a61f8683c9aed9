metadata:
  name: postgres_prepared_transaction_rollback
  version: "2.0.0"
  summary: Roll back the oldest orphaned prepared transaction of PostgreSQL.
  description: >
    An orphaned two-phase transaction of PostgreSQL holds its locks and the xmin horizon: PREPARE TRANSACTION was
    never followed by COMMIT PREPARED because the transaction manager died. Statements wait though no session blocks
    them, vacuum removes nothing, "there are old prepared transactions" is hinted. Names the oldest prepared
    transaction and rolls it back after a person agreed, for its other half may have been committed elsewhere.
  tags: [postgresql, transactions, locks, two-phase]
  impact: change
  idempotent: true
  services: [postgresql]
  not_when: [the transaction manager is up and will resolve it]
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
    description: Options of psql for another login than that of the local server's account.
    from: service.psql_connect
    default: []
  older_than: { type: duration, default: 1h, min: 10, max: 31536000, description: The age of an orphaned transaction. }

diagnose:
  - name: old_prepared_transaction_exists
    type: sql_query
    recheck: true
    query: SELECT gid FROM pg_prepared_xacts WHERE prepared < now() - make_interval(secs => $1)
    bind: ["${params.older_than}"]
    expect: result.row_count > 0

pre_execution_checks:
  - use: severity_warrants_action
  - name: oldest
    type: sql_query
    query: >
      SELECT gid, quote_literal(gid) AS literal, database::text FROM pg_prepared_xacts
      WHERE prepared < now() - make_interval(secs => $1) ORDER BY prepared LIMIT 1
    bind: ["${params.older_than}"]
    expect: result.row_count == 1 && result.rows[0].database.matches('^[A-Za-z0-9_.-]+$')
  - { use: postgres_psql_reaches_server, when: "params.client == []" }

# The statement takes no parameters and must run in the transaction's database.
steps:
  - name: roll_back_as_superuser
    type: sql_query
    when: params.client == []
    as_owner: true
    port: ${checks.server.rows[0].port}
    dbname: ${checks.oldest.rows[0].database}
    writes: true
    generates: true
    query: SELECT format('ROLLBACK PREPARED %L', $1::text) AS statement
    bind: ["${checks.oldest.rows[0].gid}"]
  - name: roll_back_transaction
    type: command
    when: params.client != []
    argv: [psql, -Xw, "${params.client}", "--dbname=${checks.oldest.rows[0].database}",
      -c, "ROLLBACK PREPARED ${checks.oldest.rows[0].literal}"]

verification:
  - name: transaction_is_gone
    type: sql_query
    query: SELECT gid FROM pg_prepared_xacts WHERE gid = $1
    bind: ["${checks.oldest.rows[0].gid}"]
    expect_rows: 0

no_rollback_reason: The transaction's changes are discarded for good, which is why the playbook needs approval.
