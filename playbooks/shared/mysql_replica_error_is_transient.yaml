summary: The MySQL or MariaDB replica reports no error, or only a lock conflict or a connection failure.
steps:
  - name: mysql_replica_error_is_transient
    type: mysql_query
    query: SHOW REPLICA STATUS
    expect: >-
      result.row_count > 0 && result.rows.all(r, [r.Last_SQL_Errno, r.Last_IO_Errno].all(errno,
      errno in [0, 1040, 1158, 1159, 1160, 1161, 1205, 1213, 2002, 2003, 2005, 2006, 2013, 2055]))
    timeout: 3500ms
    fail_action: escalate
    reason: After any other error, the replica's data may differ from its source's.
