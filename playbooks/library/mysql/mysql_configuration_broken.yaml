metadata:
  name: mysql_configuration_broken
  version: "2.0.0"
  alias_of: crash_loop_configuration
  replace_diagnose: true
  summary: Notify an operator that MySQL or MariaDB rejects its configuration.
  description: >
    MySQL or MariaDB does not start because of its configuration: "unknown variable", "unknown option", "Unknown
    suffix used for variable", "Can't start server: Bind on TCP/IP port", a data directory or log file it may not
    write, then "Aborting". Each further start ends the same way; a person has to correct or take back the change.
  tags: [mysql, mariadb, configuration, crash]
  impact: change
  idempotent: true
  services: [mysql, mariadb]
  not_when: [the server was killed and its configuration is sound]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: systemd.units_failed, direction: above }
    logs:
      - "unknown (variable|option) '"
      - "unknown suffix '.*' used for variable"
      - "Can't start server"
      - "\\[ERROR\\] Aborting"
      - "Can't (create|read|open|change).*(dir|file|log).*Errcode: 13"
  max_route: escalate
  references:
    - https://mariadb.com/kb/en/what-to-do-if-mariadb-doesnt-start/

parameters:
  unit: { from: service.unit, default: mariadb.service }
  tuning: { obsolete: true }

target:
  # With its real data directory, the server would create a file there.
  config_test: ${service.?config_check_command.orValue(['mariadbd', '--help', '--verbose', '--datadir=/proc'])}

diagnose:
  - name: config_is_rejected
    type: command
    when: has(service.config_check_command) || has(service.unit)
    argv: [timeout, "5", "${target.config_test}"]
    expect_exit: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 124, 127]
    expect: >-
      result.exit > 12 ? null :
      result.exit != 0 || result.stderr.matches('(?i)unknown suffix|error while setting value')
    timeout: 6s
