metadata:
  name: mysql_data_corruption
  version: "2.0.0"
  summary: Escalate when MySQL or MariaDB reports damaged InnoDB data.
  description: >
    MySQL or MariaDB finds damaged InnoDB data: "Database page corruption on disk or a failed read", "page [page id:
    space=, page number=] is corrupted", "InnoDB: Assertion failure", "is in the future", "Plugin 'InnoDB'
    registration as a STORAGE ENGINE failed". Restarts and forced recovery can make the loss greater: the server is
    left as it is, and a person decides about a copy, a replica or a restore.
  tags: [mysql, mariadb, innodb, corruption, data-loss]
  impact: change
  idempotent: true
  services: [mysql, mariadb]
  signature:
    series:
      - { metric: log.errors, direction: above }
      - { metric: systemd.units_failed, direction: above }
    logs:
      - "InnoDB: .*(page corruption|is corrupted|corrupted page)"
      - "InnoDB: Assertion failure"
      - "InnoDB: .*log sequence number .* is in the future"
      - "Plugin 'InnoDB' (init function|registration).*(error|failed)"
      - "InnoDB: .*(Corruption|corrupt) "
      - "got error '(missing valid|file is from|size of control|checksum).*' when trying to use aria control file"
  max_route: escalate
  references:
    - https://mariadb.com/kb/en/innodb-recovery-modes/
