metadata:
  name: mysql_idle_transaction_kill
  version: "2.0.0"
  summary: End idle MySQL or MariaDB transactions that block other sessions.
  description: >
    A MySQL or MariaDB client began a transaction, changed rows and went to sleep without commit or rollback: an
    UPDATE of others fails, who get "Lock wait timeout exceeded; try restarting transaction" (1205), InnoDB
    transactions stand in LOCK WAIT, row lock waits rise and the history list grows. Ends the sessions that sleep in a
    transaction with row locks for too long; InnoDB rolls back what they left open.
  tags: [mysql, mariadb, transactions, locks, idle]
  impact: change
  idempotent: true
  proof: proven
  services: [mysql, mariadb]
  aliases: [percona, aurora, tidb]
  not_when:
    - statements wait for a metadata lock
    - the transaction that holds the locks is at work
  signature:
    series:
      - { metric: mysql.row_lock_waits, direction: above }
      - { metric: mysql.longest_lock_wait_seconds, direction: above }
      - { metric: check.state, direction: above }
      - { metric: check.seconds, direction: above }
      - { metric: "check.value*", direction: above }
      - { metric: "mysql_global_status_innodb_row_lock_*", direction: above }
      - { metric: "mysql_info_schema_innodb_metrics_transaction_trx_rseg_history_len*", direction: above }
    events:
      - { kind: check_failed, output: ["insert *", "update *", "delete *", "replace *"] }
      - { kind: check_failed, cause: timeout }
    logs:
      - "lock wait timeout exceeded"
      - "LOCK WAIT"
      - "(open|idle|sleeping) transaction"
  max_route: execute
  scope: service
  max_duration: 3m
  references:
    - https://mariadb.com/kb/en/information-schema-innodb_trx-table/
    - https://dev.mysql.com/doc/refman/8.4/en/innodb-information-schema-transactions.html

parameters:
  locks: { type: text_list, default: [row], description: "The kinds of lock to treat: `row`, `metadata` or both." }
  idle_seconds: { type: duration, default: 30s, min: 1, max: 86400, description: The idle time of an abandoned one. }
  when_alone_idle_seconds:
    type: duration
    description: A shorter idle time, if 3 statements wait for rows or 2 for a table, and no other transaction runs.
    default: 10s
    min: 1
    max: 86400
  superusers_too:
    type: boolean
    description: Whether to end root's local sessions too, unless a client on this host is attached to a terminal.
    default: true
  spare_users:
    type: text
    description: A regular expression for the users to leave alone.
    from: sparedSessions('mysql')
  connect: { type: text_list, from: service.mysql_connect, default: [], description: The client's options. }
  in_the_way: { obsolete: true }

target:
  mysql_connect: ${params.connect}

diagnose:
  - name: idle_transaction_holds_rows
    type: mysql_query
    measures: true
    recheck: true
    query: >
      SELECT p.id FROM information_schema.processlist p
      JOIN information_schema.innodb_trx t ON t.trx_mysql_thread_id = p.id
      WHERE p.command = 'Sleep' AND p.time >= 2 AND (t.trx_rows_locked > 0 OR t.trx_rows_modified > 0)
        AND (p.user NOT RLIKE ? OR ? AND p.user = 'root' AND p.host = 'localhost')
    bind: ["${params.spare_users}", "${params.superusers_too}"]
    expect: result.row_count > 0
    timeout: 3500ms
  - name: no_metadata_lock_wait
    type: mysql_query
    query: SELECT id FROM information_schema.processlist WHERE state LIKE 'Waiting for%metadata lock' LIMIT 1
    expect: result.row_count == 0
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - use: mysql_server
  - name: interactive_clients
    type: inspect
    source: processes
    where: item.has_terminal && item.name in ['mariadb', 'mysql', 'mysqlsh', 'mycli']
    select: item.pid
    reason: A local session of root may belong to an administrator who is still working.
  - use: mysql_idle_blockers
    with:
      locks: ${params.locks}
      idle_seconds: ${params.idle_seconds}
      when_alone_idle_seconds: ${params.when_alone_idle_seconds}
      spare_users: ${params.spare_users}
      local_root: ${params.superusers_too && checks.interactive_clients.count == 0}

steps:
  - name: still_idle
    type: mysql_query
    query: SELECT id FROM information_schema.processlist WHERE id IN (?) AND command = 'Sleep' AND time > ?
    bind: ["${checks.blockers.ids}", "${checks.idle.seconds}"]
    reason: KILL takes no condition, so sessions that have been used since the check are left out just before it.
  - name: end_sessions
    type: mysql_query
    writes: true
    query: KILL CONNECTION ?
    for_each: ${steps.still_idle.rows.map(r, r.id)}

verification:
  - name: no_session_is_blocked
    type: condition
    condition: facts.mysql.state == 'ready' && facts.mysql.blocked_sessions == 0
    retries: 45
    hold: 2s
  - name: application_responds
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout: 5s
    retries: 5
  - use: check_passes

no_rollback_reason: An ended session cannot be restored. The server rolls back its transaction.
