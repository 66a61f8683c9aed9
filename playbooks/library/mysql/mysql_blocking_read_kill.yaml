metadata:
  name: mysql_blocking_read_kill
  version: "2.0.0"
  summary: Cancel a slow MySQL or MariaDB read that blocks writes.
  description: >
    Writes to MySQL or MariaDB hang or fail with "Lock wait timeout exceeded; try restarting transaction" behind a
    slow report that is still running: a SELECT with LOCK IN SHARE MODE or FOR UPDATE holds the rows, one over a
    MyISAM table leaves them "Waiting for table level lock", or an ALTER TABLE queues behind it. Ends that statement
    with KILL QUERY if its transaction has changed nothing; never dumps or backups.
  tags: [mysql, mariadb, locks, report, blocking]
  impact: change
  idempotent: true
  proof: proven
  services: [mysql, mariadb]
  aliases: [percona]
  not_when:
    - the session in the way sleeps, or has written
  signature:
    series:
      - { metric: mysql.row_lock_waits, direction: above }
      - { metric: mysql.table_lock_waits, direction: above }
      - { metric: mysql.longest_lock_wait_seconds, direction: above }
      - { metric: check.state, direction: above }
      - { metric: check.seconds, direction: above }
    logs:
      - "lock wait timeout exceeded"
      - "waiting for table level lock"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://mariadb.com/kb/en/lock-in-share-mode/
    - https://mariadb.com/kb/en/kill/

parameters:
  blocking_seconds: { type: duration, default: 30s, min: 1, max: 40, description: How long a blocking read may run. }
  spare_users:
    type: text
    description: A regular expression for the users to leave alone.
    from: sparedSessions('mysql')
  connect: { type: text_list, from: service.mysql_connect, default: [], description: The client's options. }
  reads: { obsolete: true }
  waited_for: { obsolete: true }
  named_by_innodb: { obsolete: true }

target:
  mysql_connect: ${params.connect}

diagnose:
  - name: slow_read_blocks_others
    type: mysql_query
    measures: true
    recheck: true
    weight: decisive
    # A read without an InnoDB transaction locks whole tables. A writer that timed out is no longer listed as waiting.
    query: >
      SELECT p.id FROM information_schema.processlist p
      LEFT JOIN information_schema.innodb_trx t ON t.trx_mysql_thread_id = p.id
      WHERE p.time >= 2 AND p.user NOT RLIKE ? AND COALESCE(p.state, '') NOT LIKE 'Waiting for%'
        AND p.info RLIKE '^([[:space:](]|/[*][^!*]*[*]/)*(SELECT|WITH)[[:space:](]'
        AND p.info NOT RLIKE 'SQL_NO_CACHE|OUTFILE'
        AND COALESCE(t.trx_rows_modified, 0) = 0 AND NOT t.trx_state <=> 'LOCK WAIT'
        AND (? AND (t.trx_id IS NULL OR t.trx_rows_locked > 0) OR EXISTS (
          SELECT 1 FROM information_schema.processlist w
          LEFT JOIN information_schema.innodb_trx v ON v.trx_mysql_thread_id = w.id
          WHERE w.time <= p.time AND w.db <=> p.db
            AND (w.state LIKE 'Waiting for table%' OR v.trx_state = 'LOCK WAIT' AND t.trx_rows_locked > 0)))
    bind: ["${params.spare_users}", "${incident.events.exists(e, e.message.matches('(?i)lock wait timeout'))}"]
    expect: result.row_count > 0
    timeout: 5s

pre_execution_checks:
  - use: severity_warrants_action
  - use: mysql_server
  - name: read_is_still_running
    type: mysql_query
    query: SELECT id FROM information_schema.processlist WHERE time >= 2 AND info LIKE '%SELECT%' LIMIT 1
    expect: result.row_count > 0
  - name: blocking_reads
    type: mysql_query
    # `p` is the read. `w` is a younger statement that names the same table `x` and waits for a lock that `p` can hold.
    query: >
      SELECT p.id FROM information_schema.processlist p
      LEFT JOIN information_schema.innodb_trx t ON t.trx_mysql_thread_id = p.id
      WHERE p.time > ? AND p.user NOT RLIKE ? AND COALESCE(p.state, '') NOT LIKE 'Waiting for%'
        AND p.info RLIKE '^([[:space:](]|/[*][^!*]*[*]/)*(SELECT|WITH)[[:space:](]'
        AND p.info NOT RLIKE '(?s)SQL_NO_CACHE|OUTFILE|WITH[[:space:]].*[)][[:space:]]*(UPDATE|DELETE)[[:space:]]'
        AND COALESCE(t.trx_rows_modified, 0) = 0 AND NOT t.trx_state <=> 'LOCK WAIT'
        AND (COALESCE(t.trx_rows_locked, 0) = 0 OR t.trx_id IN (SELECT blocking_trx_id FROM ??.innodb_lock_waits))
        AND EXISTS (
          SELECT 1 FROM information_schema.tables x, information_schema.processlist w
          LEFT JOIN information_schema.innodb_trx v ON v.trx_mysql_thread_id = w.id
          WHERE w.time <= p.time
            AND (v.trx_state = 'LOCK WAIT' AND t.trx_rows_locked > 0
              OR w.state IN ('Waiting for table level lock', 'Waiting for table flush')
              OR w.state = 'Waiting for table metadata lock'
                AND w.info RLIKE '^[[:space:]]*(ALTER TABLE|CREATE INDEX|FLUSH TABLE)')
            AND (x.table_schema = p.db OR LOCATE(x.table_schema, p.info))
            AND (x.table_schema = w.db OR LOCATE(x.table_schema, w.info))
            AND FIND_IN_SET(x.table_name, REGEXP_REPLACE(p.info, '[^[:alnum:]_]+', ','))
            AND FIND_IN_SET(x.table_name, REGEXP_REPLACE(w.info, '[^[:alnum:]_]+', ',')))
    bind: ["${params.blocking_seconds}", "${params.spare_users}", "${checks.mysql_server.rows[0].lock_waits_schema}"]
    expect: result.row_count > 0
    timeout: 10s
    retries: 60
    retry_delay: 700ms
    reason: A report that is only slow gets time to finish.

steps:
  - name: cancel_reads
    type: mysql_query
    writes: true
    query: KILL QUERY ?
    for_each: ${checks.blocking_reads.rows.map(r, r.id)}

verification:
  - name: no_session_is_blocked
    type: condition
    condition: facts.mysql.state == 'ready' && facts.mysql.blocked_sessions == 0
    retries: 15
    hold: 1s
  - use: check_passes

no_rollback_reason: A canceled read cannot be resumed. It has changed nothing, and its client can repeat it.
