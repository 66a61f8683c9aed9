metadata:
  name: mysql_global_read_lock
  version: "1.2.0"
  description: >
    MySQL or MariaDB answers every read, and every write of every table hangs: "Waiting for global read lock", "Waiting
    for backup lock", "Lock wait timeout exceeded" though no transaction holds a row. A backup or snapshot script took
    FLUSH TABLES WITH READ LOCK or LOCK INSTANCE FOR BACKUP and died, hangs, or is still at work. The server does not
    say whose session it is among those that sleep, so none is ended; a person finds the backup's session in the
    process list and ends it, or lets the backup finish.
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
  - name: writes_wait_for_a_global_lock
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${has(service.mysql_connect) ? service.mysql_connect : ['--connect-timeout=3']}", "--batch", "--skip-column-names", "--execute", "SELECT MAX(state RLIKE '^Waiting for (global read|backup) lock') FROM information_schema.processlist"]
    expect: result.stdout.startsWith('1')
    timeout: 3500ms
    reason: Those that gave up waiting are gone from the list until they try again. Who waits for one table's
      metadata has another trouble.
    recheck: true
