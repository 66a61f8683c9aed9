metadata:
  name: mysql_time_zones_load
  version: "2.0.0"
  summary: Load the empty time zone tables of MySQL or MariaDB from the host's zoneinfo.
  description: >
    MySQL or MariaDB knows no time zone by its name: "Unknown or incorrect time zone: 'Europe/Berlin'" (1298),
    CONVERT_TZ gives NULL, "Are time zone definitions for your database installed?", while other queries work. The
    tables of time zones are empty since the server was set up anew, moved to another host, or its own database was
    restored. Fills them from the host's own zoneinfo. A table that has zones already is left as it is.
  tags: [mysql, mariadb, time-zone, tzinfo]
  impact: change
  idempotent: true
  proof: proven
  services: [mysql, mariadb]
  aliases: [percona]
  not_when:
    - the clock is wrong
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: log.errors, direction: above }
    logs:
      - "unknown or incorrect time zone"
      - "time zone definitions .*installed"
      - "ERROR 1298\\b"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://mariadb.com/kb/en/mariadb-tzinfo-to-sql/
    - https://dev.mysql.com/doc/refman/8.4/en/mysql-tzinfo-to-sql.html

parameters:
  connect:
    type: text_list
    description: The client's options.
    from: >-
      has(service.mysql_connect) ? service.mysql_connect : service.?port.orValue(3306) == 3306 ? [] :
      ['--protocol=TCP', '--host=' + service.?host.orValue('127.0.0.1'), '--port=' + string(service.port)]
    default: []
  known: { obsolete: true }

# The list is never empty, so that the queries reach the same server as the client that loads the tables.
target:
  mysql_connect: ${params.connect + ['--connect-timeout=3']}

diagnose:
  - name: client_needs_time_zone
    type: condition
    condition: incident.events.exists(e, e.message.matches('(?i)(time ?zone|CONVERT_TZ|ERROR 1298\\b)'))
    reason: Empty time zone tables are normal on most servers.
  - name: tables_are_empty
    type: mysql_query
    query: SELECT COUNT(*) AS zones, @@global.read_only AS read_only FROM mysql.time_zone_name
    expect: result.rows[0].zones == 0 && result.rows[0].read_only in [0, 'OFF']
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: tables_are_still_empty
    type: mysql_query
    query: SELECT COUNT(*) AS zones, @@global.read_only AS read_only FROM mysql.time_zone_name
    expect: result.rows[0].zones == 0 && result.rows[0].read_only in [0, 'OFF']
    fail_action: escalate
    reason: If the server has zones, the client's name for one is wrong. A replica gets them from its source.
  - name: host_has_zoneinfo
    type: inspect
    source: files
    path: /usr/share/zoneinfo/Europe/Berlin
    expect: result.count == 1
    fail_action: escalate
    reason: Install the package tzdata.

steps:
  - name: generate_sql
    type: command
    argv:
      - systemd-run
      - --quiet
      - --wait
      - --collect
      - --property=StandardOutput=truncate:/run/hale-time-zones.sql
      - --property=UMask=0077
      - mysql_tzinfo_to_sql
      - /usr/share/zoneinfo
    timeout: 60s
    reason: The output is too large to pass between steps, so systemd writes it to a file.
  - name: load_tables
    type: command
    argv:
      - ${service.?mysql_client.orValue('mysql')}
      - ${target.mysql_connect}
      - --batch
      - --database=mysql
      - --execute=source /run/hale-time-zones.sql
    timeout: 2m
  - { name: remove_sql, type: file, operation: delete, path: /run/hale-time-zones.sql, fail_action: warn }

verification:
  - name: converts_time_zones
    type: mysql_query
    query: SELECT HOUR(CONVERT_TZ('2024-07-01 12:00:00', 'UTC', 'Europe/Berlin')) AS hour
    expect: result.rows[0].hour == 14
    retries: 5
  - use: check_passes
    retry_delay: 4s
    fail_action: escalate
    reason: The tables are correct by now, and clients may already rely on them.

rollback:
  - { name: discard_sql, type: file, operation: delete, path: /run/hale-time-zones.sql, undoes: generate_sql }
  - name: empty_tables
    type: mysql_query
    undoes: load_tables
    writes: true
    query: TRUNCATE TABLE mysql.??
    for_each: ${['time_zone_name', 'time_zone', 'time_zone_transition', 'time_zone_transition_type']}
