metadata:
  name: mysql_configuration_broken
  version: "1.1.0"
  description: >
    MySQL or MariaDB does not start because of its configuration: "unknown variable", "unknown
    option", "Unknown suffix used for variable", "Can't start server: Bind on TCP/IP port", a
    data directory or log file it may not write, then "Aborting". Each further start ends the same
    way; a person has to correct or take back the change.
  tags: [mysql, mariadb, configuration, crash]
  impact: change
  idempotent: true
  services: [mysql, mariadb]
  not_when:
    - the server was killed and its configuration is sound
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
  # These are mended by mysql_foreign_option_loosen, which has them too.
  tuning:
    type: text
    description: A regular expression over options that say only how fast a server works and what memory it takes, or that
      newer versions always have on.
    default: "(innodb[-_](redo[-_]log[-_]capacity|dedicated[-_]server|log[-_]writer[-_]threads|parallel[-_]read[-_]threads|ddl[-_](threads|buffer[-_]size)|doublewrite[-_](pages|batch[-_]size)|idle[-_]flush[-_]pct|fsync[-_]threshold|additional[-_]mem[-_]pool[-_]size|buffer[-_]pool[-_]instances|page[-_]cleaners|thread[-_]concurrency|support[-_]xa|checksums|file[-_]io[-_]threads|use[-_]sys[-_]malloc|adaptive[-_]flushing[-_]method|checkpoint[-_]age[-_]target|flush[-_]neighbor[-_]pages|read[-_]ahead|ibuf[-_](max[-_]size|accel[-_]rate|active[-_]contract)|foreground[-_]preflush|empty[-_]free[-_]list[-_]algorithm|cleaner[-_]lsn[-_]age[-_]factor|(use[-_])?mtflush([-_]threads)?|use[-_](fallocate|trim|fdatasync)|mirrored[-_]log[-_]groups)|temptable[-_](max[-_](ram|mmap)|use[-_]mmap)|information[-_]schema[-_]stats[-_]expiry|query[-_]cache[-_](size|type|limit|min[-_]res[-_]unit)|thread[-_]pool[-_]size|thread[-_]concurrency|aria[-_]pagecache[-_]buffer[-_]size)"

# Asked for its help, the server makes a file in its data directory to see whether case matters there: it is shown another.
diagnose:
  - name: its_configuration_is_refused
    type: command
    when: has(service.config_check_command) || has(service.unit)
    argv: ["${has(service.config_check_command) ? service.config_check_command : ['env', 'mariadbd', '--help', '--verbose', '--datadir=/proc']}"]
    expect_exit: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 127]
    expect: "result.exit == 127 ? null : result.stderr.matches(\"unknown (variable|option) '(--)?\" + params.tuning + \"[=']\") ? false : result.exit != 0 || result.stderr.matches('(?i)(unknown suffix|error while setting value)')"
    timeout: 3500ms
