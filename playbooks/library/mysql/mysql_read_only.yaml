metadata:
  name: mysql_read_only
  version: "1.0.1"
  description: >
    MySQL or MariaDB answers and takes no writes, since it was made read-only: "The MariaDB server is running with the
    --read-only option so it cannot execute this statement", "--super-read-only", error 1290 or 1836, while reads go
    on. After a failover another host is the primary, and whoever makes this one writable again, by a setting or a
    restart, gets two truths. Nothing is changed; a person finds out who the primary is and points the applications
    there.
  tags: [mysql, mariadb, read-only, failover, primary]
  impact: change
  idempotent: true
  services: [mysql, mariadb]
  aliases: [percona, aurora]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: mysql_global_variables_read_only, direction: above }
    logs:
      - "running with the --(super-)?read-only option"
      - "in read[ -]only mode"
  max_route: escalate
  references:
    - https://mariadb.com/kb/en/server-system-variables/#read_only

diagnose:
  - name: it_is_read_only
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${has(service.mysql_connect) ? service.mysql_connect : ['--connect-timeout=3']}", "--batch", "--skip-column-names", "--execute", "SELECT @@global.read_only"]
    expect: "!result.stdout.matches('^(0|OFF)')"
    timeout: 3500ms
  - name: it_is_no_replica_that_only_lags
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${has(service.mysql_connect) ? service.mysql_connect : ['--connect-timeout=3']}", "--batch", "--execute", "SHOW REPLICA STATUS\\G"]
    expect_exit: [0, 1]
    expect: >-
      result.exit == 0 && result.stdout.matches('(Slave|Replica)_SQL_Running:\\s*Yes') &&
      !incident.events.exists(e, e.message.matches('(?i)read[ _-]?only')) ? false : null
    timeout: 3500ms
    reason: A replica takes writes from its primary alone, as it should. Only who was turned away tells of a fault.
