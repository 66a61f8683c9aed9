metadata:
  name: mysql_global_read_lock
  version: "2.0.0"
  summary: Escalate when MySQL or MariaDB writes wait for a global read lock or a backup lock.
  description: >
    MySQL or MariaDB answers every read, and every write of every table hangs: "Waiting for global read lock",
    "Waiting for backup lock", "Lock wait timeout exceeded" though no transaction holds a row. A backup or snapshot
    script took FLUSH TABLES WITH READ LOCK or LOCK INSTANCE FOR BACKUP and died, hangs, or is still at work. The
    server does not say whose session it is among those that sleep, so none is ended; a person finds the backup's
    session in the process list and ends it, or lets the backup finish.
  tags: [mysql, mariadb, backup, snapshot, global read lock]
  impact: change
  idempotent: true
  services: [mysql, mariadb]
  aliases: [percona]
  signature:
    series:
      - { metric: mysql.table_lock_waits, direction: above }
      - { metric: mysql.longest_lock_wait_seconds, direction: above }
      - { metric: check.state, direction: above }
      - { metric: "mysql_global_status_threads_running*", direction: above }
    logs:
      - "waiting for (global read|backup) lock"
      - "lock wait timeout exceeded"
      - "conflicting read lock"
  max_route: escalate
  references:
    - https://mariadb.com/kb/en/flush/
    - https://dev.mysql.com/doc/refman/8.4/en/flush.html

diagnose:
  - name: writes_wait_for_global_lock
    type: mysql_query
    recheck: true
    query: >
      SELECT id FROM information_schema.processlist WHERE state RLIKE '^Waiting for (global read|backup) lock' LIMIT 1
    expect: result.row_count > 0
    timeout: 3500ms
    reason: A writer that has timed out is not listed until it tries again.
