metadata:
  name: mysql_foreign_option_loosen
  version: "1.1.0"
  description: >
    MySQL or MariaDB does not start any more since its configuration has a tuning option that only the other of the two,
    or an older version, knows: "unknown variable 'innodb_dedicated_server=1'", "unknown variable 'query_cache_size=0'"
    after an upgrade, a move from MySQL to MariaDB, or advice from the net. Writes `loose-` before such options, so that a
    server that doesn't know them passes over them, and starts it. Options that say where data are, who may
    come in or how it replicates are left to a person.
  tags: [mysql, mariadb, configuration, tuning, upgrade, migration]
  impact: change
  idempotent: true
  services: [mysql, mariadb]
  aliases: [percona]
  not_when:
    - the server was killed and its configuration is sound
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: mysql_up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
    logs:
      - "unknown (variable|option) '"
      - "can't connect to (local |MySQL |MariaDB )?(server|MySQL|MariaDB)"
      - "unit (mysql|mariadb).* failed"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 12m
  references:
    - https://mariadb.com/kb/en/configuring-mariadb-with-option-files/
    - https://dev.mysql.com/doc/refman/8.4/en/option-modifiers.html

parameters:
  # Without any of these a server does the same, only faster or slower. mysql_configuration_broken has them too.
  tuning:
    type: text
    description: A regular expression over options that say only how fast a server works and what memory it takes, or that
      newer versions always have on.
    default: "(innodb[-_](redo[-_]log[-_]capacity|dedicated[-_]server|log[-_]writer[-_]threads|parallel[-_]read[-_]threads|ddl[-_](threads|buffer[-_]size)|doublewrite[-_](pages|batch[-_]size)|idle[-_]flush[-_]pct|fsync[-_]threshold|additional[-_]mem[-_]pool[-_]size|buffer[-_]pool[-_]instances|page[-_]cleaners|thread[-_]concurrency|support[-_]xa|checksums|file[-_]io[-_]threads|use[-_]sys[-_]malloc|adaptive[-_]flushing[-_]method|checkpoint[-_]age[-_]target|flush[-_]neighbor[-_]pages|read[-_]ahead|ibuf[-_](max[-_]size|accel[-_]rate|active[-_]contract)|foreground[-_]preflush|empty[-_]free[-_]list[-_]algorithm|cleaner[-_]lsn[-_]age[-_]factor|(use[-_])?mtflush([-_]threads)?|use[-_](fallocate|trim|fdatasync)|mirrored[-_]log[-_]groups)|temptable[-_](max[-_](ram|mmap)|use[-_]mmap)|information[-_]schema[-_]stats[-_]expiry|query[-_]cache[-_](size|type|limit|min[-_]res[-_]unit)|thread[-_]pool[-_]size|thread[-_]concurrency|aria[-_]pagecache[-_]buffer[-_]size)"

# Asked for its help, the server makes a file in its data directory to see whether case matters there: it is shown another.
diagnose:
  - name: it_stops_at_a_tuning_option
    type: command
    argv: ["${has(service.config_check_command) ? service.config_check_command : ['env', 'mariadbd', '--help', '--verbose', '--datadir=/proc']}"]
    expect_exit: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 127]
    expect: "result.exit == 127 ? null : result.exit != 0 && result.stderr.matches(\"unknown (variable|option) '(--)?\" + params.tuning + \"[=']\")"
    timeout: 3500ms
  - name: it_does_not_run
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: result.active_state in ['failed', 'inactive'] || result.sub_state.startsWith('auto-restart')

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: it_is_this_software
    type: condition
    condition: "has(service.unit) && (service.?software.orValue('') + ' ' + service.unit).matches('(?i)(mysql|mariadb|percona)')"
    reason: Configure `unit` of this service, and its `software` where the unit's name does not say it.
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: it_does_not_run_now
    type: systemd_unit
    unit: ${service.unit}
    expect: result.active_state == 'failed' || result.sub_state.startsWith('auto-restart')
    timeout_seconds: 10
    reason: What runs is not kept down by its configuration, and what is inactive was stopped by somebody.
  - name: nobody_keeps_it_down
    type: systemd_unit
    unit: ${service.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run, and on a standby it has to stay down.
  - name: it_stops_at_nothing_graver
    type: command
    argv: ["${has(service.config_check_command) ? service.config_check_command : ['env', 'mariadbd', '--help', '--verbose', '--datadir=/proc']}"]
    expect_exit: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]
    expect: "result.stderr.matches(\"unknown (variable|option) '(--)?\" + params.tuning + \"[=']\")"
    timeout_seconds: 20
    fail_action: escalate
    reason: What else it refuses, a person has to correct; a misspelt option may say where its data are.
  - name: it_would_found_no_cluster
    type: command
    argv: [my_print_defaults, "--mysqld"]
    expect: "!result.stdout.matches('(?mi)^--(loose[-_])?wsrep[-_]cluster[-_]address=[^a-z0-9]*gcomm://[^a-z0-9]*$')"
    timeout_seconds: 10
    fail_action: escalate
    reason: With an empty address a node of Galera begins a cluster of its own, beside the one that there is.
  - name: nobody_copies_its_data
    type: command
    argv: [find, /proc, -mindepth, "3", -maxdepth, "3", -path, "/proc/[0-9]*/fd/*", -lname, "${service.?data_dir.orValue('/var/lib/mysql')}/*", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: Its files are being copied, and a server that writes to them would tear the copy.

steps:
  - name: let_it_pass_over_them
    type: command
    argv: [find, /etc, -xdev, -maxdepth, "4", "(", -path, "/etc/mysql/*", -o, -path, "/etc/my.cnf", -o, -path, "/etc/my.cnf.d/*", ")",
      -type, f, -name, "*.cnf", -links, "1", -user, root, "!", -perm, /022, -execdir, grep, --quiet, -E, "^[[:space:]]*${params.tuning}[[:space:]]*(=|$)", "{}", ";",
      -execdir, sed, --in-place, -E, "s/^([[:space:]]*)(${params.tuning}[[:space:]]*(=|$))/\\1loose-\\2/", "{}", ";", -print]
    expect: result.stdout != ''
    timeout_seconds: 20
    fail_action: escalate
    reason: To a server that knows an option it means the same with `loose-` before it.
  - name: it_accepts_its_configuration
    type: command
    argv: ["${has(service.config_check_command) ? service.config_check_command : ['env', 'mariadbd', '--help', '--verbose', '--datadir=/proc']}"]
    expect: "!result.stderr.matches('(?i)(unknown suffix|error while setting value)')"
    timeout_seconds: 20
    fail_action: escalate
    reason: Something else is wrong as well, and is a person's to correct.
  - name: forget_its_failures
    type: systemd_unit
    unit: ${service.unit}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: warn
  - name: start_it
    type: systemd_unit
    unit: ${service.unit}
    operation: start
    expect_state: active
    timeout: 5m
    fail_action: escalate

verification:
  - name: it_stays_up
    type: systemd_unit
    unit: ${service.unit}
    expect_state: active
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: it_answers_again
    type: command
    argv: ["${service.?mysql_admin.orValue('mysqladmin')}", "${has(service.mysql_connect) ? service.mysql_connect : ['--connect-timeout=3']}", ping]
    timeout_seconds: 10
    retries: 30
    retry_delay: 1s
    fail_action: escalate
  - name: test_application_health
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 10
    retry_delay: 500ms

no_rollback_reason: The options still stand there, and hold on a server that knows them.
