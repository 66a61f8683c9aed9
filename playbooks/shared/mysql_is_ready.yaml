summary: Rule out a host without a MySQL or MariaDB server that accepts clients.
steps:
  - name: mysql_is_ready
    type: condition
    when: "!has(facts.mysql) || facts.mysql.state != 'ready'"
    condition: has(facts.mysql) && facts.mysql.state == 'ready'
