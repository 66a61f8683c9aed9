summary: Check that the MySQL or MariaDB server responds, and read what differs between the products.
steps:
  - name: mysql_server
    type: mysql_query
    query: >
      SELECT VERSION() LIKE '%MariaDB%' AS is_mariadb, VERSION() NOT RLIKE 'MariaDB|^5[.]' AS shows_metadata_locks,
             IF(VERSION() LIKE '%MariaDB%', 'information_schema', 'sys') AS lock_waits_schema
    timeout: 10s
    retries: 10
    fail_action: escalate
    reason: A full server keeps one connection for administrators, which may be in use for a moment.
