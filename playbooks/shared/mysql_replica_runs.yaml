summary: Both replication threads of the MySQL or MariaDB replica run.
steps:
  - name: mysql_replica_runs
    type: mysql_query
    query: SHOW REPLICA STATUS
    expect: >-
      result.rows.map(r, has(r.Slave_IO_Running) ? [r.Slave_IO_Running, r.Slave_SQL_Running] :
      [r.Replica_IO_Running, r.Replica_SQL_Running]).flatten().distinct() == ['Yes']
    timeout: 3500ms
    retries: 30
