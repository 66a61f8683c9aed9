metadata:
  name: mysql_service_restart
  version: "1.7.0"
  description: >
    MySQL or MariaDB is down or hangs: mysqld was killed, crashed or is stopped, "Can't connect to
    local server through socket", "Can't connect to MySQL server", "Lost connection to server",
    connection refused on port 3306, its systemd unit failed. Lets a stopped server go on, else
    starts it again by its unit or the configured command, and watches until it answers once InnoDB
    has recovered.
  tags: [mysql, mariadb, restart, crash, down]
  impact: routine
  idempotent: true
  proof: proven
  services: [mysql, mariadb]
  aliases: [percona]
  not_when:
    - it stops on an unknown variable or option in its configuration
    - tables or InnoDB pages are damaged, or the disk is full
    - it is a member of a Galera cluster
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: check.state, direction: above }
      - { metric: "process.instances", direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: mysql_up, direction: below }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "systemd unit [^ ]+ is down:"
      - "its process is stopped"
      - "health check .* of (mysql|mariadb).* fails"
      - "can't connect to (local |MySQL |MariaDB )?(server|MySQL|MariaDB)"
      - "lost connection to (MySQL |MariaDB )?server"
      - "unit (mysql|mariadb).* failed"
      - "systemd unit .* failed: (result )?(signal|core-dump)"
      - "mysqld got signal|got exception"
  max_route: execute
  scope: service
  max_duration: 15m
  references:
    - https://mariadb.com/kb/en/systemd/
    - https://dev.mysql.com/doc/refman/8.4/en/mysqladmin.html
  compliance: [soc2_a1.2]

parameters:
  connect:
    type: text_list
    description: How the client reaches the server, as a user that may see and end all sessions.
    from: >-
      has(service.mysql_connect) ? service.mysql_connect : ['--connect-timeout=3'] + (service.?port.orValue(3306) != 3306 &&
      (service.?software.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)(mysql|mariadb|percona)') ?
      ['--protocol=TCP', '--host=' + service.?host.orValue('127.0.0.1'), '--port=' + string(service.port)] : [])
    default: ["--connect-timeout=3"]
  max_recurrence:
    type: integer
    description: A server that went down more often in 30 days has a cause that restarts hide.
    default: 10
    min: 0
    max: 10000

# Asked for its help, the server makes a file in its data directory to see whether case matters there: it is shown another.
diagnose:
  - name: nothing_answers
    measures: true
    type: command
    when: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(mysql|mariadb|percona|galera|aurora|tidb)') || service.?port.orValue(0) == 3306 || has(service.mysql_connect)"
    argv: ["${service.?mysql_admin.orValue('mysqladmin')}", "${params.connect}", --connect-timeout=1, ping]
    expect_exit: 1
    timeout: 3500ms
  - name: its_unit_is_not_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: result.active_state in ['failed', 'inactive'] || result.sub_state.startsWith('auto-restart')
    weight: weak
  - name: its_configuration_is_sound
    type: command
    when: has(service.config_check_command) || has(service.unit)
    argv: ["${has(service.config_check_command) ? service.config_check_command : ['env', 'mariadbd', '--help', '--verbose', '--datadir=/proc']}"]
    expect_exit: [0, 127]
    expect: "result.stderr.matches('(?i)(unknown suffix|error while setting value)') ? false : has(service.config_check_command) ? true : null"
    timeout: 3500ms
    reason: What stops at a setting stops there at each start.
  - name: it_may_open_its_files_and_its_port
    type: command
    when: has(service.unit)
    argv: [find, /, -maxdepth, "0",
      -exec, journalctl, --unit, "${service.unit}", --lines=50, --reverse, --since=-15min, --output=cat, --quiet, --no-pager, ";",
      -exec, ss, --tcp, --listening, --numeric, --processes, --no-header, sport, "=", ":${string(service.?port.orValue(3306))}", ";"]
    expect: "result.stdout.matches('(?i)cannot create /(var/)?run/mysqld/[^ ]+: permission denied') ? null : result.stdout.matches('(?i)(permission denied([^ ]| [^f]|$)|invalid permissions|(errno|errcode|error number):? 13|by owner only|can.t init tc log|[.]index. not found .errcode|got error .(missing valid|file is from|size of control|checksum).* when trying to use aria control file)') || result.stdout.matches('(?m)^LISTEN .*\"(nc|ncat|netcat|nc[.][a-z]+|socat|python[0-9.]*)\"') || incident.events.exists(e, e.message.matches('invalid permissions')) ? false : null"
    timeout: 3500ms
    reason: What may not open its files, finds one of them damaged or somebody else on its port, does not start, however
      often it is tried.
  - name: its_log_blames_no_permission
    type: command
    when: has(service.log_path)
    argv: [tail, "--lines=20", "${service.log_path}"]
    expect_exit: [0, 1]
    expect: "result.stdout.matches('(?i)(permission denied([^ ]| [^f]|$)|invalid permissions|(errno|errcode|error number):? 13|by owner only)') ? false : null"
    reason: Many write to a file of their own, and not to the journal, why they don't start.

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: it_is_this_software
    type: condition
    condition: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(mysql|mariadb|percona|galera|aurora|tidb)') || service.?port.orValue(0) == 3306 || has(service.mysql_connect)"
    reason: No other service is restarted for it. Configure `software` of this service if it is the one.
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: incident_is_grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: no_sign_of_a_deeper_cause
    type: condition
    condition: >-
      !incident.events.exists(e, e.message.matches("unknown (variable|option)|[Cc]orrupt|Unknown/unsupported storage engine|redo log.*(upgrade|missing)|(missing valid|file is from|[Ss]ize of control|[Cc]hecksum).* when trying to use aria control file"))
    fail_action: escalate
    reason: What keeps it from starting is not mended by starting it once more.
  - name: its_configuration_can_be_read
    type: command
    when: has(service.config_check_command) || has(service.unit)
    argv: ["${has(service.config_check_command) ? service.config_check_command : ['env', 'mariadbd', '--help', '--verbose', '--datadir=/proc']}"]
    expect_exit: [0, 127]
    expect: "!result.stderr.matches('(?i)(unknown suffix|error while setting value)')"
    timeout_seconds: 20
    fail_action: escalate
    reason: A person has to correct what it stops at. Where it has no program to check it with, the start itself tells.
  - name: it_is_not_on_its_way
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: >-
      !(result.active_state in ['activating', 'deactivating', 'reloading']) ||
      result.sub_state.startsWith('auto-restart') && result.restarts < 3 && !result.?crashed_on_start.orValue(true)
    timeout_seconds: 10
    fail_action: wait
    max_wait_seconds: 60
    reason: Its owner, or systemd, may be restarting it just now.
  # As it was chosen, the server may still have been on its way to this word.
  - name: it_did_not_stop_at_a_damaged_file
    type: command
    when: has(service.unit) && checks.?it_is_not_on_its_way.?active_state.orValue('') != 'active'
    argv: [journalctl, --unit, "${service.unit}", --lines=50, --reverse, --since=-15min, --output=cat, --quiet, --no-pager]
    expect: "!result.stdout.matches('(?i)(can.t init tc log|[.]index. not found .errcode|got error .(missing valid|file is from|size of control|checksum).* when trying to use aria control file)')"
    timeout_seconds: 10
    fail_action: escalate
    reason: It would stop there again, and what its logs still hold is for a person to save.
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run, and on a standby it has to stay down.
  - name: there_is_a_way_to_restart
    type: condition
    condition: has(service.unit) || has(service.restart_command)
    fail_action: escalate
    reason: Configure `unit` or `restart_command` of this service.
  - name: it_is_not_a_loop
    type: condition
    condition: incident.recurrence <= params.max_recurrence
    fail_action: escalate
  - name: there_is_room_again
    type: condition
    when: "!has(service.data_dir) && !(service.?unit.orValue('') in ['mariadb.service', 'mysql.service', 'mysqld.service'])"
    condition: "!incident.events.exists(e, e.message.contains('No space left on device'))"
    fail_action: escalate
    reason: It is not known on which disk its data are. Configure `data_dir` of this service.
  - name: there_is_room_for_its_data
    type: command
    when: has(service.data_dir) || service.?unit.orValue('') in ['mariadb.service', 'mysql.service', 'mysqld.service']
    argv: [df, --block-size=1M, --output=avail, "${service.?data_dir.orValue('/var/lib/mysql')}"]
    expect_exit: [0, 1]
    expect: "!result.stdout.matches('(?m)^ *([0-9]|1[0-5])$')"
    timeout_seconds: 10
    fail_action: wait
    max_wait_seconds: 5
    reason: On a full disk it waits for room as it starts, or falls again.
  - name: whether_its_process_is_stopped
    type: command
    when: checks.?it_is_not_on_its_way.?main_pid.orValue(0) > 0
    argv: [ps, -o, stat=, -p, "${checks.it_is_not_on_its_way.main_pid}"]
    timeout_seconds: 5
    fail_action: warn
  - name: it_does_not_answer
    type: command
    when: "!checks.?whether_its_process_is_stopped.?stdout.orValue('').startsWith('T')"
    argv: ["${service.?mysql_admin.orValue('mysqladmin')}", "${params.connect}", --connect-timeout=2, ping]
    expect_exit: 1
    timeout_seconds: 10
    reason: A server that answers is left alone. One that a signal stopped can't.
  - name: its_clients_are_not_turned_away_before_it
    type: command
    when: has(service.port) && checks.?it_does_not_answer.?stderr.orValue('').matches('[(]1(10|15)[)]')
    argv: [ss, -H, -l, -t, -n, sport, "=", ":${service.port}"]
    expect: result.stdout == '' || result.stdout.matches('(?m)^LISTEN +[1-9]')
    timeout_seconds: 5
    fail_action: escalate
    reason: It listens and nobody waits there, yet no new connection arrives. A firewall's rule does that, and a restart
      would only end the connections that are left.
  - name: nobody_copies_its_data
    type: command
    when: >-
      checks.?it_is_not_on_its_way.?active_state.orValue('') in ['inactive', 'failed'] &&
      (has(service.data_dir) || service.?unit.orValue('') in ['mariadb.service', 'mysql.service', 'mysqld.service'])
    argv: [find, /proc, -mindepth, "3", -maxdepth, "3", -path, "/proc/[0-9]*/fd/*", -lname, "${service.?data_dir.orValue('/var/lib/mysql')}/*", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: Its files are being copied, and a server that writes to them would tear the copy.
  - name: socket_directory_is_unusable
    type: command
    when: has(service.unit)
    argv: [find, /run, -maxdepth, "0", "!", -exec, runuser, -u, mysql, --, test, -w, /run/mysqld, ";", -print]
    timeout_seconds: 10
    fail_action: warn

steps:
  - name: let_a_stopped_server_go_on
    type: process
    when: has(service.pid_file)
    match: { pid_file: "${service.pid_file}", state: T }
    operation: signal
    signal: CONT
    fail_action: warn
  - name: let_a_stopped_unit_go_on
    type: command
    when: "has(service.unit) && incident.events.exists(e, e.message.contains('its process is stopped by a signal'))"
    argv: [systemctl, kill, --signal=CONT, --kill-who=all, "${service.unit}"]
    timeout_seconds: 20
    fail_action: warn
    reason: Nothing is lost that way, neither a session nor what the memory holds.
  - name: look_again
    type: command
    argv: ["${service.?mysql_admin.orValue('mysqladmin')}", "${params.connect}", --connect-timeout=3, ping]
    expect_exit: [0, 1]
    timeout_seconds: 10
    retries: 1
  - name: forget_earlier_failures
    type: systemd_unit
    when: has(service.unit) && steps.look_again.exit != 0
    unit: ${service.unit}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: warn
  - name: make_the_directory_of_its_socket
    impact: change
    type: command
    when: checks.?socket_directory_is_unusable.?stdout.orValue('') != '' && steps.look_again.exit != 0
    argv: [systemd-tmpfiles, --create, "--prefix=/run/mysqld"]
    timeout_seconds: 20
    fail_action: warn
    reason: Without it, or if it is another's, the server does not start. It is made as at each boot.
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit) && steps.look_again.exit != 0
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 300
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit) && steps.look_again.exit != 0"
    argv: ["${service.restart_command}"]
    timeout_seconds: 300
    fail_action: escalate

verification:
  - name: it_answers_again
    type: command
    argv: ["${service.?mysql_admin.orValue('mysqladmin')}", "${params.connect}", --connect-timeout=3, ping]
    timeout_seconds: 10
    retries: 60
    retry_delay: 2s
    hold: 2s
    fail_action: escalate
  - name: its_unit_is_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
    retries: 5
  - name: test_application_health
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 10
    retry_delay: 500ms

no_rollback_reason: A start can't be undone; if the server does not come back, a person is told.
