metadata:
  name: locked_table_behind_service
  version: "2.0.0"
  alias_of: mysql_idle_transaction_kill
  replace_diagnose: true
  summary: End idle MySQL or MariaDB transactions that block an application.
  description: >
    A shop, site or API runs but answers with HTTP status 500 or 503, or not in time, its health check fails, and a
    restart would not help: its database on the same host lets clients in, yet their statements wait for a lock. A
    client began a transaction, went to sleep and left it open, a schema change waits behind it, and all others behind
    that. Ends the sessions that sleep in the way, so that the queue dissolves, and checks that the service answers
    again.
  tags: [locks, database, dependency, transaction, ddl]
  impact: change
  idempotent: true
  services: []
  not_when:
    - the service does not run
    - the database is down
    - a provider, partner or other third party answers with errors
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
    events:
      - { kind: health_check_failed, cause: [http_status, timeout] }
    logs:
      - "(database|query|statement|lock wait) .*time(d )?-?out"
      - "metadata lock"
  max_route: execute
  proof: proven
  scope: host
  max_duration: 5m
  references:
    - https://mariadb.com/kb/en/metadata-locking/
    - https://mariadb.com/kb/en/information-schema-innodb_trx-table/

parameters:
  locks: { default: [row, metadata] }
  superusers_too: { default: false }
  answers_with_an_error:
    type: boolean
    description: Whether the application responds with an error. If it hangs instead, `client` must be waiting.
    from: incident.events.exists(e, e.kind == 'health_check_failed' && e.fields.cause == 'http_status')
    default: false
  client:
    type: text
    description: The application's database user.
    from: service.name
    default: ""
    pattern: "[A-Za-z0-9_.@-]*"
  waiting: { obsolete: true }
  many_wait: { obsolete: true }
  sleepers: { obsolete: true }
  at_work: { obsolete: true }

diagnose:
  - use: mysql_is_ready
  - name: waits_behind_idle_transaction
    type: mysql_query
    measures: true
    recheck: true
    weight: decisive
    query: >
      SELECT p.id FROM information_schema.processlist w
      LEFT JOIN information_schema.innodb_trx v ON v.trx_mysql_thread_id = w.id
      JOIN information_schema.processlist p ON p.command = 'Sleep' AND p.time >= GREATEST(w.time - 1, 1)
      JOIN information_schema.innodb_trx t ON t.trx_mysql_thread_id = p.id
      WHERE (w.state LIKE 'Waiting for%metadata lock' OR v.trx_state = 'LOCK WAIT' AND t.trx_rows_locked > 0)
        AND (? OR w.user = ?) AND p.user <> w.user AND p.user NOT RLIKE ?
      LIMIT 1
    bind: ["${params.answers_with_an_error}", "${params.client}", "${params.spare_users}"]
    expect: result.row_count > 0
    timeout: 3500ms
    reason: If the idle transaction is the application's own, restarting the application is the remedy.
  - { name: application_runs, type: condition, when: has(facts.unit), condition: facts.unit.is_active }
