metadata:
  name: mysql_table_repair
  version: "1.2.0"
  description: >
    A MyISAM or Aria table of MySQL or MariaDB is damaged after a crash or a full disk: "Table
    './shop/log' is marked as crashed and should be repaired" (145, 144, 126), "Incorrect key file
    for table", "Index for table './shop/log.MYI' is corrupt; try to repair it". Builds the torn index of
    the tables that are told anew, from rows that are whole. Where rows are damaged, a person decides.
  tags: [mysql, mariadb, repair, myisam, aria]
  impact: change
  idempotent: true
  proof: proven
  services: [mysql, mariadb]
  not_when:
    - InnoDB pages are damaged
    - the disk is still full
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "is marked as crashed"
      - "should be repaired"
      - "index for table .* is corrupt"
      - "incorrect key file for table"
      - "Got error '?(126|127|144|145)\\b"
  max_route: execute
  scope: service
  max_duration: 1h
  references:
    - https://mariadb.com/kb/en/mysqlcheck/

parameters:
  connect:
    type: text_list
    description: How the client reaches the server, as an administrator.
    from: >-
      has(service.mysql_connect) ? service.mysql_connect : ['--connect-timeout=3'] + (service.?port.orValue(3306) != 3306 &&
      (service.?software.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)(mysql|mariadb|percona)') ?
      ['--protocol=TCP', '--host=' + service.?host.orValue('127.0.0.1'), '--port=' + string(service.port)] : [])
    default: ["--connect-timeout=3"]
  told:
    type: text
    description: What the server says of a table. Only one that it has under this name is touched.
    from: "incident.events.filter(e, e.message.matches('(?i)(crashed|should be repaired|try to repair|incorrect key file)'))[0].message"
    default: ""
  tables:
    type: text
    description: A query for the tables that keep their index in a file of its own.
    default: >-
      SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES WHERE TABLE_TYPE = 'BASE TABLE'
      AND COALESCE(ENGINE, 'MyISAM') IN ('MyISAM', 'Aria') AND TABLE_NAME REGEXP '^[A-Za-z0-9_]+$' AND TABLE_SCHEMA REGEXP '^[A-Za-z0-9_]+$'
  those_told:
    type: text
    description: An awk program that keeps the tables of which something is told.
    default: >-
      BEGIN { told = " " ARGV[1] " ";
      while ((getline < "-") > 0) if (told ~ ("/" $1 "/" $2 "[^A-Za-z0-9_]") || told ~ ("[^A-Za-z0-9_/](" $1 "[.])?" $2 "\\047")) print $1 "." $2; exit }

diagnose:
  - name: a_table_is_marked_as_crashed
    measures: true
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", --batch, --skip-column-names, -e,
      "SELECT COUNT(*) FROM information_schema.TABLES WHERE TABLE_COMMENT REGEXP 'crashed|corrupt|repair' AND COALESCE(TABLE_ROWS, 0) >= 0"]
    expect: "result.stdout.trim() != '0' ? true : null"
    timeout: 3500ms
    reason: One that nobody has opened since may be damaged all the same.

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: incident_is_grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: its_tables
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", --batch, --skip-column-names, -e, "${params.tables}"]
    timeout_seconds: 20
    fail_action: escalate
  - name: those_that_are_told
    type: command
    argv: [awk, "${params.those_told}", "${params.told}"]
    stdin: "${checks.its_tables.stdout}\n"
    expect: result.stdout.trim() != ''
    timeout_seconds: 5
    fail_action: escalate
    reason: Without a name every table would have to be read.
  - name: whether_they_are_damaged
    type: command
    argv: [awk, '{ print "CHECK TABLE " $1 " QUICK;" }']
    stdin: "${checks.those_that_are_told.stdout}\n"
    timeout_seconds: 5
  - name: they_are_damaged
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", --batch, --skip-column-names]
    stdin: "${checks.whether_they_are_damaged.stdout}\n"
    expect: result.stdout.matches('(?i)(crashed|corrupt|error)')
    timeout: 10m
    reason: Many servers mend such a table by themselves when it is opened next.

steps:
  - name: how_to_build_them
    type: command
    argv: [awk, '{ print "REPAIR NO_WRITE_TO_BINLOG TABLE " $1 " QUICK;" }']
    stdin: "${checks.those_that_are_told.stdout}\n"
    timeout_seconds: 5
  - name: build_torn_indexes_anew
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", --batch, --skip-column-names]
    stdin: "${steps.how_to_build_them.stdout}\n"
    expect: "!result.stdout.matches('(?i)\\terror\\t')"
    timeout: 1h
    fail_action: escalate
    reason: A quick repair writes the index alone and loses no row; it refuses where rows are damaged. Those that can't
      be read are lost with a full `REPAIR TABLE`, which is for a person to decide.

verification:
  - name: they_are_whole
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", --batch, --skip-column-names]
    stdin: "${checks.whether_they_are_damaged.stdout}\n"
    expect: "!result.stdout.matches('(?i)(crashed|corrupt|\\terror\\t)')"
    timeout: 10m
    retries: 1
    fail_action: escalate

no_rollback_reason: An index that was built anew holds what the rows hold.
