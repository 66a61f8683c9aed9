metadata:
  name: mysql_metadata_lock_relief
  version: "2.0.0"
  alias_of: mysql_idle_transaction_kill
  replace_diagnose: true
  summary: End idle MySQL or MariaDB transactions that block a schema change.
  description: >
    MySQL or MariaDB statements pile up in "Waiting for table metadata lock": an ALTER, DROP or TRUNCATE waits behind
    a transaction that a client left open, and every later read and write of that table queues behind it; "Lock wait
    timeout exceeded" and a site that hangs on one table follow. Ends sessions that sleep in an open transaction and
    stand in the way, so that the schema change gets its turn and the queue dissolves.
  tags: [mysql, mariadb, locks, metadata, ddl]
  impact: change
  idempotent: true
  proof: proven
  services: [mysql, mariadb]
  aliases: [percona, aurora]
  not_when:
    - the schema change itself runs and only takes its time
    - rows are locked, and no metadata lock is waited for
  signature:
    series:
      - { metric: mysql.table_lock_waits, direction: above }
      - { metric: mysql.longest_lock_wait_seconds, direction: above }
      - { metric: check.state, direction: above }
      - { metric: "check.value*", direction: above }
      - { metric: "mysql_info_schema_threads*metadata*", direction: above }
      - { metric: "mysql_global_status_threads_running*", direction: above }
    events:
      - { kind: check_failed, cause: timeout }
    logs:
      - "waiting for (table )?metadata lock"
      - "metadata lock"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://mariadb.com/kb/en/metadata-locking/
    - https://dev.mysql.com/doc/refman/8.4/en/metadata-locking.html

parameters:
  locks: { default: [metadata] }
  superusers_too: { default: false }
  blocks_a_statement: { obsolete: true }

diagnose:
  - name: statement_waits_for_metadata_lock
    type: mysql_query
    measures: true
    recheck: true
    query: >
      SELECT id FROM information_schema.processlist WHERE state LIKE 'Waiting for%metadata lock' AND time >= 2 LIMIT 1
    expect: result.row_count > 0
    timeout: 3500ms
  - name: transaction_is_idle
    type: mysql_query
    recheck: true
    query: >
      SELECT p.id FROM information_schema.processlist p
      JOIN information_schema.innodb_trx t ON t.trx_mysql_thread_id = p.id
      WHERE p.command = 'Sleep' AND p.time >= 2 AND p.user NOT RLIKE ?
    bind: ["${params.spare_users}"]
    expect: result.row_count > 0
    timeout: 3500ms
