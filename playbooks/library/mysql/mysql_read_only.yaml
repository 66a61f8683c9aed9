metadata:
  name: mysql_read_only
  version: "2.0.0"
  summary: Escalate when MySQL or MariaDB rejects writes because it is read-only.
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
  - name: server_is_read_only
    type: condition
    when: facts.mysql.state == 'ready'
    condition: facts.mysql.is_read_only
  - name: is_not_a_working_replica
    type: mysql_query
    when: "!incident.events.exists(e, e.message.matches('(?i)read[ _-]?only'))"
    query: SHOW REPLICA STATUS
    expect: >-
      result.rows.exists(r, (has(r.Slave_SQL_Running) ? r.Slave_SQL_Running : r.Replica_SQL_Running) == 'Yes')
      ? false : null
    timeout: 3500ms
    reason: A replica is meant to be read-only. That is a fault only if a client's write was rejected.
