metadata:
  name: mysql_replica_behind
  version: "2.0.0"
  summary: Escalate when a MySQL or MariaDB replica runs but lags behind its source.
  description: >
    A MySQL or MariaDB replica is seconds or minutes behind its primary while both of its threads run: a bulk load, an
    import, a large UPDATE or ALTER TABLE on the primary is being applied, so that the replication lag,
    Seconds_Behind_Master, grows for a while and then shrinks by itself. A restart, or fetching the data anew, would
    only make it longer. A person may send the readers to the primary until the replica has caught up.
  tags: [mysql, mariadb, replication, lag, bulk load]
  impact: change
  idempotent: true
  services: [mysql, mariadb]
  aliases: [percona]
  not_when:
    - a thread of the replica is stopped
  signature:
    series:
      - { metric: mysql.replication_lag_seconds, direction: above }
      - { metric: check.state, direction: above }
      - { metric: "mysql_slave_status_seconds_behind_master*", direction: above }
    logs:
      - "(replica|slave|replication).*(behind|lag)"
      - "seconds_behind_(master|source)"
  max_route: escalate
  references:
    - https://mariadb.com/kb/en/show-replica-status/

parameters:
  connect: { type: text_list, from: service.mysql_connect, default: [], description: The client's options. }

target:
  mysql_connect: ${params.connect}

diagnose:
  - name: replica_runs_and_lags
    type: mysql_query
    query: SHOW REPLICA STATUS
    # The lag of a stopped replica is NULL.
    expect: >-
      result.rows.exists(r,
      !((has(r.Seconds_Behind_Master) ? r.Seconds_Behind_Master : r.?Seconds_Behind_Source.orValue(0)) in [null, 0]))
    timeout: 3500ms
