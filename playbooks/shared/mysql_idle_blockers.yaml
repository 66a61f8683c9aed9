summary: Find the idle MySQL transactions that block other sessions. It must follow `mysql_server`.
parameters:
  locks: { type: text_list, description: "The kinds of lock to consider: `row`, `metadata` or both." }
  idle_seconds: { type: duration, description: How long a transaction must have been idle. }
  when_alone_idle_seconds: { type: duration, description: "The same, if several wait and no other transaction runs." }
  spare_users: { type: text, description: A regular expression for the users to leave alone. }
  local_root: { type: boolean, description: Whether to include root's local sessions even so. }
steps:
  - name: idle_transactions
    type: mysql_query
    query: >
      SELECT p.id, p.time, waits.for_metadata > 0 AS is_metadata,
             IF((waits.for_metadata > 1 OR waits.for_rows > 2) AND waits.not_waiting = 1, LEAST(?, ?), ?) AS threshold
      FROM information_schema.processlist p
      JOIN information_schema.innodb_trx t ON t.trx_mysql_thread_id = p.id
      JOIN (SELECT ? * SUM(q.state LIKE 'Waiting for%metadata lock') AS for_metadata,
                   ? * SUM(u.trx_state <=> 'LOCK WAIT') AS for_rows,
                   SUM(u.trx_state <> 'LOCK WAIT' AND COALESCE(q.state, '') NOT LIKE 'Waiting for%') AS not_waiting
            FROM information_schema.processlist q
            LEFT JOIN information_schema.innodb_trx u ON u.trx_mysql_thread_id = q.id) AS waits
      WHERE p.command = 'Sleep' AND waits.for_metadata + waits.for_rows > 0
        AND (p.user NOT RLIKE ? OR ? AND p.user = 'root' AND p.host = 'localhost')
    bind:
      - ${with.when_alone_idle_seconds}
      - ${with.idle_seconds}
      - ${with.idle_seconds}
      - ${'metadata' in with.locks}
      - ${'row' in with.locks}
      - ${with.spare_users}
      - ${with.local_root}
    expect: result.rows.exists(r, r.time > r.threshold)
    fail_action: wait
    max_wait: 60s
    reason: A slow client gets time to commit, and a transaction is left alone while no statement waits.
  - name: idle
    type: value
    values:
      ids: checks.idle_transactions.rows.map(r, r.id)
      seconds: checks.idle_transactions.rows[0].threshold
      is_metadata: checks.idle_transactions.rows[0].is_metadata == 1
      holders_are_listed: checks.mysql_server.rows[0].shows_metadata_locks == 1

  # Exactly one of the next three queries runs.
  - name: row_lock_holders
    type: mysql_query
    when: "!checks.idle.is_metadata"
    # MariaDB gives every read-only transaction the ID 0, which identifies one only if no other has row locks.
    query: >
      SELECT p.id FROM information_schema.processlist p
      JOIN information_schema.innodb_trx t ON t.trx_mysql_thread_id = p.id
      WHERE p.id IN (?) AND p.time > ? AND t.trx_id IN (SELECT blocking_trx_id FROM ??.innodb_lock_waits)
        AND (t.trx_id <> 0 OR t.trx_rows_locked > 0 AND 1 = (
          SELECT COUNT(*) FROM information_schema.innodb_trx
          WHERE trx_id = 0 AND trx_rows_locked > 0 AND trx_state <> 'LOCK WAIT'))
    bind: ["${checks.idle.ids}", "${checks.idle.seconds}", "${checks.mysql_server.rows[0].lock_waits_schema}"]
    expect: result.row_count > 0
    retries: 60
    retry_delay: 700ms
    fail_action: escalate
  - name: metadata_lock_holders
    type: mysql_query
    when: checks.idle.is_metadata && checks.idle.holders_are_listed
    query: >
      SELECT DISTINCT h.processlist_id AS id FROM performance_schema.metadata_locks wanted
      JOIN performance_schema.metadata_locks held ON held.object_type = wanted.object_type
        AND held.object_schema <=> wanted.object_schema AND held.object_name <=> wanted.object_name
      JOIN performance_schema.threads h ON h.thread_id = held.owner_thread_id
      WHERE h.processlist_id IN (?) AND h.processlist_time > ?
        AND wanted.lock_status = 'PENDING' AND held.lock_status = 'GRANTED' AND wanted.object_type <> 'USER LEVEL LOCK'
        AND (wanted.lock_type IN ('EXCLUSIVE', 'SHARED_NO_READ_WRITE') OR held.lock_type = 'SHARED_NO_READ_WRITE'
          OR wanted.lock_type LIKE 'SHARED_WRITE%' AND held.lock_type = 'SHARED_READ_ONLY'
          OR wanted.lock_type IN ('SHARED_NO_WRITE', 'SHARED_READ_ONLY') AND held.lock_type LIKE 'SHARED_WRITE%')
    bind: ["${checks.idle.ids}", "${checks.idle.seconds}"]
    expect: result.row_count > 0
    retries: 60
    retry_delay: 700ms
    fail_action: escalate
  - name: only_older_transaction
    type: mysql_query
    when: checks.idle.is_metadata && !checks.idle.holders_are_listed
    query: >
      SELECT MIN(p.id) AS id FROM information_schema.processlist p
      JOIN information_schema.innodb_trx t ON t.trx_mysql_thread_id = p.id
      WHERE COALESCE(p.state, '') NOT LIKE 'Waiting for%metadata lock'
        AND t.trx_started <= CONVERT_TZ(NOW(), @@time_zone, 'SYSTEM') - INTERVAL (
          SELECT MAX(time) - 1 FROM information_schema.processlist WHERE state LIKE 'Waiting for%metadata lock') SECOND
      HAVING COUNT(*) = 1 AND MIN(p.id) IN (?) AND MIN(p.time) > ?
    bind: ["${checks.idle.ids}", "${checks.idle.seconds}"]
    expect: result.row_count > 0
    retries: 60
    retry_delay: 700ms
    fail_action: escalate
    reason: This server does not list the holders, so the blocker must be the only transaction older than the wait.
  - name: blockers
    type: value
    values:
      rows: >-
        !checks.idle.is_metadata ? checks.row_lock_holders.rows :
        checks.idle.holders_are_listed ? checks.metadata_lock_holders.rows : checks.only_older_transaction.rows
      ids: result.rows.map(r, r.id)
