metadata:
  name: postgres_service_restart
  version: "1.8.0"
  description: >
    PostgreSQL is down: its postmaster was killed, crashed or is stopped, nothing listens on its
    port or socket, clients hear "connection refused", "server closed the connection unexpectedly"
    or "No such file or directory", its systemd unit failed and a stale postmaster.pid may be left.
    Lets a stopped postmaster go on, else starts the server again by its unit or the configured
    command, and watches until it accepts connections once its crash recovery is done.
  tags: [postgresql, restart, crash, down]
  impact: routine
  idempotent: true
  proof: proven
  services: [postgresql]
  aliases: [timescaledb, enterprisedb]
  not_when:
    - its configuration file contains errors
    - its data directory is damaged or its disk is full
    - it is starting up, shutting down or in crash recovery
    - patroni, repmgr or pacemaker decides where it runs
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: database.up, direction: below }
      - { metric: "process.instances", direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: pg_up, direction: below }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "systemd unit [^ ]+ is down:"
      - "its process is stopped"
      - "health check .* of (postgres|pg).* fails"
      - "the database (can't be reached|did not answer)"
      - "unit postgresql.* failed"
      - "systemd unit .* failed: (result )?(signal|core-dump)"
      - "connection to server .* failed"
      - "terminating connection because of unexpected postmaster exit"
  max_route: execute
  scope: service
  max_duration: 15m
  references:
    - https://www.postgresql.org/docs/current/server-start.html
    - https://www.postgresql.org/docs/current/app-pg-isready.html
  compliance: [soc2_a1.2]

parameters:
  connect:
    type: text_list
    description: How pg_isready reaches the server.
    from: "has(service.postgres_connect) ? service.postgres_connect : ['-p', string(service.port)]"
    default: ["-p", "5432"]
  port:
    type: integer
    description: The port that nothing may listen on before it is restarted.
    from: service.port
    default: 5432
    min: 1
    max: 65535
  max_recurrence:
    type: integer
    description: A server that went down more often in 30 days has a cause that restarts hide.
    default: 10
    min: 0
    max: 10000
  as_its_user:
    type: text_list
    description: Options of setpriv for pg_isready. Asked by another user than its own, the server logs a failed authentication.
    from: "service.?unit.orValue('').startsWith('postgresql@') ? ['--reuid=postgres', '--regid=postgres', '--clear-groups', '--reset-env'] : ['--']"
    default: ["--"]

diagnose:
  - name: nothing_answers
    measures: true
    type: command
    when: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(postgres|pgsql|patroni|timescale|enterprisedb)') || service.?port.orValue(0) == 5432 || has(service.postgres_connect)"
    argv: [setpriv, "${params.as_its_user}", pg_isready, --username=postgres, -t, "1", "${params.connect}"]
    expect_exit: 2
    expect: "result.exit == 2 && !(has(service.port) || has(service.postgres_connect)) && has(service.unit) ? null : true"
    timeout: 3500ms
  - name: its_unit_is_down_or_stopped
    type: command
    when: "has(service.unit) && !(has(service.port) || has(service.postgres_connect)) && (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(postgres|pgsql|patroni|timescale|enterprisedb)')"
    argv: [ps, -e, -o, "stat=,unit:80="]
    expect: "result.stdout.contains('.service') && (!result.stdout.matches('(?m) ' + service.unit + ' *$') || result.stdout.matches('(?m)^T[^ ]* +' + service.unit + ' *$')) ? true : null"
    reason: Where its address is only the usual one, a refusal there says little of it; that it has no
      process, or one that a signal stopped, says enough.
  - name: its_data_have_room
    type: command
    when: has(service.data_dir)
    argv: [df, --block-size=1M, --output=avail, "${service.data_dir}", "${service.data_dir}/pg_wal"]
    expect_exit: [0, 1]
    expect: "result.stdout.matches('(?m)^ *([0-9]|1[0-6])$') ? false : null"
    timeout: 3500ms
    reason: On a full disk it can't write what it needs for a start.
  - name: it_may_open_its_files
    type: command
    when: has(service.unit)
    argv: [journalctl, --unit, "${service.unit}", --lines=50, --reverse, --since=-15min, --output=cat, --quiet, --no-pager]
    expect: "result.stdout.matches('(?i)(permission denied([^ ]| [^f]|$)|invalid permissions|(errno|errcode|error number):? 13|by owner only|group or world access|must not be owned|data owner|wrong ownership|invalid data directory for cluster|fatal: +could not (access|load) |could not (map|create) [a-z ]*shared memory|could not create (semaphores|any TCP))') || incident.events.exists(e, e.message.matches('invalid permissions|group or world access|could not (map|create) [a-z ]*shared memory')) ? false : null"
    timeout: 3500ms
    reason: What may not open its files, or is to take more memory than there is, does not start, however often it is tried.
  - name: its_data_is_shut_to_others
    type: command
    when: has(service.data_dir)
    argv: [find, "${service.data_dir}", -maxdepth, "0", -perm, /027]
    expect: "result.stdout != '' ? false : null"
    reason: It refuses to start with a data directory that others may read, and says so only then.

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: it_is_this_software
    type: condition
    condition: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(postgres|pgsql|patroni|timescale|enterprisedb)') || service.?port.orValue(0) == 5432 || has(service.postgres_connect)"
    reason: No other service is restarted for it. Configure `software` of this service if it is the one.
  - name: let_who_stopped_it_begin
    type: wait
    when: "!has(service.unit)"
    duration: 2s
    reason: Whoever stops it to copy its files, and by no unit that would tell, begins a moment later.
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  # Who has a unit's files in hand is seen by the check above; without one only a database's own names tell.
  - name: who_copies_files
    type: process
    when: "!has(service.unit)"
    match: { cmdline: "^([^ ]*/)?((cp|mv|rclone|tar|bsdtar|cpio|dd|ddrescue|restic|borg|criu)( |$)|rsync -?[^-])", limit: 200 }
    operation: count
    fail_action: warn
  # Between two files it has none open, so that it is looked at several times.
  - name: what_is_copied
    type: command
    when: checks.?who_copies_files.?count.orValue(0) > 0
    argv: [find, "${checks.who_copies_files.pids.map(p, '/proc/' + string(p) + '/fd')}", "(",
      -lname, "/*/base/[0-9]*", -o, -lname, "/*/global/pg_*", -o, -lname, "/*/pg_*/*", -o, -lname, "/*/PG_VERSION",
      ")", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    timeout_seconds: 5
    retries: 4
    retry_delay: 100ms
    fail_action: warn
  - name: nobody_copies_its_data
    type: condition
    condition: checks.?what_is_copied.?stdout.orValue('') == ''
    fail_action: escalate
    reason: Its files are being copied, and a server that writes to them would tear the copy.
  - name: incident_is_grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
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
  - name: it_stopped_at_no_setting
    type: command
    when: has(service.unit)
    argv: [journalctl, --unit, "${service.unit}", --lines=30, --reverse, --since=-1h, --output=cat, --quiet, --no-pager]
    expect: >-
      !(result.stdout.matches("^((([^S\\n]|S[^t\\n]|St[^a\\n]|Sta[^r\\n]|Star[^t\\n]|Start[^e\\n])[^\\n]*)?\\n)*[^\\n]*Failed with result '(exit-code|start-limit-hit|protocol)'") && result.stdout.matches('(?i)^((([^S\\n]|S[^t\\n]|St[^a\\n]|Sta[^r\\n]|Star[^t\\n]|Start[^e\\n])[^\\n]*)?\\n)*[^\\n]*(unrecognized (option|configuration|argument)|(unknown|unexpected) (option|variable|field|directive|parameter|argument)|illegal argument|invalid (option|config|value|parameter)|bad (config|directive)|fatal config|contains errors|parse error|syntax error|interface conversion|failed_to_prepare_config|config[a-z]* (file )?(error|failed|invalid)|(error|failure).{0,40} config)'))
    timeout_seconds: 10
    fail_action: escalate
    reason: What ends because of a setting ends again at each start; a person has to correct it.
  - name: its_settings_are_those_with_which_it_ran
    type: condition
    condition: checks.?it_is_not_on_its_way.?changed_config_file.orValue('') == ''
    fail_action: escalate
    reason: Somebody changed them since it last ran well, and it ends right after each start. Whether they are wrong
      is for him to say.
  - name: address_that_it_did_not_get
    type: command
    when: >-
      checks.?it_is_not_on_its_way.?active_state.orValue('') != 'active' &&
      checks.?it_stopped_at_no_setting.?stdout.orValue('').contains('could not create any TCP/IP sockets')
    argv:
      - awk
      - >-
        BEGIN { if (match(ARGV[1], /could not bind IPv[46] address "[0-9A-Fa-f.:]+": Cannot assign/)) {
        split(substr(ARGV[1], RSTART, RLENGTH), part, "\""); print part[2] } }
      - ${checks.it_stopped_at_no_setting.stdout}
    timeout_seconds: 5
    fail_action: warn
  - name: the_address_is_here_now
    type: command
    when: checks.?address_that_it_did_not_get.?stdout.orValue('').trim() != ''
    argv: [ip, -o, address, show, to, "${checks.address_that_it_did_not_get.stdout.trim()}"]
    expect: result.stdout != ''
    timeout_seconds: 5
    fail_action: escalate
    reason: It was told to listen at an address that this host does not have, and ends for it at each start.
  - name: it_was_not_retired
    type: command
    when: has(service.unit)
    argv: [systemctl, show, "--property=ActiveState,UnitFileState,WantedBy,Result", --, "${service.unit}"]
    expect: >-
      !(result.stdout.contains('ActiveState=inactive') && result.stdout.contains('Result=success') &&
      result.stdout.matches('UnitFileState=(disabled|masked)') && !result.stdout.matches('WantedBy=[^\\s]'))
    timeout_seconds: 10
    fail_action: escalate
    reason: A server that ended well and that nothing starts any more was put aside by somebody, as an old
      primary is after a failover; two that take writes are worse than one that is down.
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run, and on a standby it has to stay down.
  - name: its_journal_blames_no_file
    type: command
    when: has(service.unit)
    argv: [journalctl, --unit, "${service.unit}", --lines=50, --reverse, --since=-2min, --output=cat, --quiet, --no-pager]
    expect: "!result.stdout.matches('(?i)(permission denied([^ ]| [^f]|$)|invalid permissions|by owner only|group or world access|must not be owned|data owner|wrong ownership|fatal: +could not (access|load) )')"
    timeout_seconds: 10
    reason: When it was looked at, it may not have tried to start yet.
  - name: there_is_a_way_to_restart
    type: condition
    condition: has(service.unit) || has(service.restart_command)
    fail_action: escalate
    reason: Configure `unit` or `restart_command` of this service.
  - name: it_is_known_where_to_ask
    type: condition
    condition: has(service.unit) || has(service.port) || has(service.postgres_connect)
    fail_action: escalate
    reason: Its usual port alone doesn't tell whether it is down. Configure `port` of this service.
  - name: it_is_not_a_loop
    type: condition
    condition: incident.recurrence <= params.max_recurrence
    fail_action: escalate
  - name: no_sign_of_a_deeper_cause
    type: condition
    condition: >-
      !incident.events.exists(e, e.message.matches("contains errors|unrecognized configuration parameter|invalid value for parameter|could not locate a valid checkpoint|invalid permissions|group or world access|incompatible with server"))
    fail_action: escalate
    reason: What keeps it from starting is not mended by starting it once more.
  - name: there_is_room_again
    type: command
    when: "!has(service.data_dir) && incident.events.exists(e, e.message.matches('(?i)no space left on device'))"
    argv: [df, --local, --exclude-type=squashfs, --exclude-type=iso9660, --exclude-type=efivarfs, --output=pcent]
    expect: "!result.stdout.matches('(9[5-9]|100)%')"
    timeout_seconds: 10
    fail_action: escalate
    reason: It died for want of room, and would again.
  - name: there_is_room_for_its_data
    type: command
    when: has(service.data_dir)
    argv: [df, --block-size=1M, --output=avail, "${service.data_dir}", "${service.data_dir}/pg_wal"]
    expect_exit: [0, 1]
    expect: "!result.stdout.matches('(?m)^ *([0-9]|1[0-6])$')"
    timeout_seconds: 10
    fail_action: wait
    max_wait_seconds: 5
    reason: On a full disk it can't write what it needs for a start.
  - name: nobody_else_manages_it
    type: process
    match: { cmdline: "(patroni|repmgrd|pacemakerd|stolon-keeper)( |$)" }
    operation: count
    expect: result.count == 0
    fail_action: escalate
    reason: Where a cluster manager decides which server runs, it does the restart or the failover.
  # Some of these look only once, as they begin, whether a server runs.
  - name: nobody_works_on_its_files
    type: process
    match: { cmdline: "^([^ ]*/)?((perl|bash|sh|python3?) ([^ ]*/)?)?(pg_(checksums|rewind|resetwal|upgrade|upgradecluster|createcluster|combinebackup|basebackup|surgery|filedump)|initdb|(postgres|postmaster) --single)( |$)|^([^ ]*/)?(pgbackrest|barman|wal-g|pg_probackup)( .*)? (restore|recover|backup-fetch|delta)( |$)" }
    operation: count
    expect: result.count == 0
    fail_action: escalate
    reason: Whoever rewrites the files of a server that is down wants it down; both at once would destroy them.
  - name: its_configuration_can_be_read
    type: command
    when: has(service.config_check_command)
    argv: ["${service.config_check_command}"]
    timeout_seconds: 20
    fail_action: escalate
    reason: Only where `config_check_command` of this service is configured.
  - name: what_its_processes_do
    type: command
    when: has(service.unit)
    argv: [ps, -e, -o, "stat=,unit:80="]
    timeout_seconds: 10
    fail_action: warn
  - name: no_copy_is_being_made
    type: process
    when: "has(service.unit) && checks.?what_its_processes_do.?stdout.orValue('').matches('(?m)^T[^ ]* +' + (checks.?it_is_not_on_its_way.?sub_state.orValue('') == 'exited' ? 'postgresql@.*' : service.unit) + ' *$')"
    match: { cmdline: "^([^ ]*/)?((cp|mv|rclone|tar|bsdtar|cpio|dd|ddrescue|restic|borg|criu|lvcreate|xfsdump)( |$)|rsync -?[^-])" }
    operation: count
    expect: result.count == 0
    fail_action: escalate
    reason: Whoever copies its files may have stopped it for that; if it goes on now, the copy is torn.
  - name: its_main_program
    type: command
    when: checks.?it_is_not_on_its_way.?main_pid.orValue(0) > 0
    argv: [ps, -o, comm=, -o, stat=, -p, "${checks.it_is_not_on_its_way.main_pid}"]
    expect_exit: [0, 1]
    expect: result.stdout == '' || result.stdout.matches('^(postgres|postmaster|edb-postgres|docker|podman|conmon)')
    timeout_seconds: 5
    fail_action: escalate
    reason: What its unit is there for still runs, and would end with a restart. Configure `restart_command` of this service.
  - name: it_does_not_answer
    type: command
    when: >-
      !(has(service.unit) && checks.?what_its_processes_do.?stdout.orValue('').matches('(?m)^T[^ ]* +' + service.unit + ' *$') && !(has(service.port) || has(service.postgres_connect))) &&
      !checks.?its_main_program.?stdout.orValue('').matches('^(postgres|postmaster|edb-postgres) +T')
    argv: [setpriv, "${params.as_its_user}", pg_isready, --username=postgres, -t, "2", "${params.connect}"]
    expect_exit: 2
    timeout_seconds: 10
    reason: A server that answers, or is on its way up, is left alone. One that a signal stopped answers nobody.
  - name: it_is_asked_where_it_listens
    type: systemd_unit
    when: has(service.unit) && !(has(service.port) || has(service.postgres_connect)) && checks.?it_does_not_answer.?exit.orValue(0) == 2
    unit: ${service.unit}
    expect: result.active_state != 'active' || result.sub_state == 'exited'
    timeout_seconds: 10
    fail_action: escalate
    reason: It runs, maybe elsewhere than usual. Configure `port` of this service.
  - name: its_sockets
    type: command
    when: has(service.unit) && has(service.port) && checks.?it_does_not_answer.?exit.orValue(0) == 2
    argv: [find, /, -maxdepth, "0", -exec, ss, -H, -l, -x, ";", ",", -exec, find, /run/postgresql, -maxdepth, "1", -type, s, -printf, "there %f\n", ";"]
    timeout_seconds: 10
    fail_action: warn
  # It goes on listening there, and nobody finds it any more. Only a start makes another.
  - name: its_socket_is_gone
    type: command
    when: checks.?its_sockets.?exit.orValue(1) == 0
    argv:
      - awk
      - -v
      - name=.s.PGSQL.${string(params.port)}
      - >-
        $1 == "there" { if ($2 == name) there = 1; next } { for (i = 1; i <= NF; i++) if ($i == "/run/postgresql/" name ||
        $i == "/var/run/postgresql/" name) listens = 1 } END { if (listens && !there) printf "gone" }
    stdin: ${checks.its_sockets.stdout}
    timeout_seconds: 5
    fail_action: warn
  - name: nobody_is_in_a_transaction
    type: command
    when: checks.?its_socket_is_gone.?stdout.orValue('') == 'gone'
    argv: [ps, -ww, -C, "postgres,postmaster", -o, "args="]
    expect: >-
      !result.stdout.matches('(?m)^postgres: .*(.local.|[(][0-9]+[)]) (idle in transaction|sending backup|[A-Z])') &&
      !(checks.?it_is_not_on_its_way.?sub_state.orValue('') == 'exited' &&
      result.stdout.matches('(?ms)^/[^ ]*/(postgres|postmaster) .*^/[^ ]*/(postgres|postmaster) '))
    timeout_seconds: 10
    fail_action: wait
    max_wait_seconds: 60
    reason: Who comes by the network is still served, and a restart would end what he is at. A unit that starts every
      cluster would restart the others too.
  - name: it_may_be_restarted
    type: systemd_unit
    when: checks.?its_socket_is_gone.?stdout.orValue('') == 'gone'
    unit: ${service.unit}
    operation: may_restart
    timeout_seconds: 20
    fail_action: escalate
  - name: its_clients_are_not_turned_away_before_it
    type: command
    when: >-
      has(service.unit) && !(checks.?its_socket_is_gone.?stdout.orValue('') == 'gone') && checks.?it_does_not_answer.?exit.orValue(0) == 2 &&
      !checks.?what_its_processes_do.?stdout.orValue('').matches('(?m)^T[^ ]* +' + (checks.?it_is_not_on_its_way.?sub_state.orValue('') == 'exited' ? 'postgresql@.*' : service.unit) + ' *$')
    argv: [ss, -H, -l, -t, -n, sport, "=", ":${params.port}"]
    expect: result.stdout == '' || result.stdout.matches('(?m)^LISTEN +[1-9]')
    timeout_seconds: 5
    retries: 6
    retry_delay: 500ms
    fail_action: escalate
    reason: It listens and nobody waits there, yet no new connection arrives. A firewall's rule does that, and a restart
      would only end the connections that are left.

steps:
  - name: let_a_stopped_server_go_on
    type: process
    when: has(service.pid_file)
    match: { pid_file: "${service.pid_file}", state: T }
    operation: signal
    signal: CONT
    fail_action: warn
  - name: let_stopped_processes_go_on
    type: process
    when: "!has(service.pid_file) && (!has(service.unit) || checks.?it_is_not_on_its_way.?sub_state.orValue('') == 'exited')"
    match: { name: postgres, state: T, limit: 1000 }
    operation: signal
    signal: CONT
    grace: 0s
    fail_action: warn
    reason: Nothing is lost that way, and one that is stopped would not hear that it is to end. Debian's
      postgresql.service has no process of its own; those of the clusters have units of theirs.
  - name: let_a_stopped_unit_go_on
    type: command
    when: "has(service.unit) && checks.?what_its_processes_do.?stdout.orValue('').matches('(?m)^T[^ ]* +' + service.unit + ' *$')"
    argv: [systemctl, kill, --signal=CONT, --kill-who=all, "${service.unit}"]
    timeout_seconds: 20
    fail_action: warn
  - name: look_again
    type: command
    when: "!(has(service.unit) && checks.?what_its_processes_do.?stdout.orValue('').matches('(?m)^T[^ ]* +' + service.unit + ' *$') && !(has(service.port) || has(service.postgres_connect)))"
    argv: [setpriv, "${params.as_its_user}", pg_isready, --username=postgres, -t, "3", "${params.connect}"]
    expect_exit: [0, 1, 2, 3]
    timeout_seconds: 10
    retries: 1
  - name: its_unit_does_not_run
    type: systemd_unit
    when: has(service.unit) && steps.?look_again.?exit.orValue(0) == 2 && !(checks.?its_socket_is_gone.?stdout.orValue('') == 'gone')
    unit: ${service.unit}
    expect: result.active_state != 'active' || result.sub_state == 'exited'
    timeout_seconds: 10
    retries: 5
    fail_action: escalate
    reason: It runs, and maybe listens elsewhere than it was asked.
  - name: nothing_listens
    type: command
    when: steps.?look_again.?exit.orValue(0) == 2 && (has(service.port) || !has(service.postgres_connect)) && !(checks.?its_socket_is_gone.?stdout.orValue('') == 'gone')
    argv: [ss, -H, -l, -n, -t, -x]
    expect: "!result.stdout.matches('(:|[.]s[.]PGSQL[.])' + string(params.port) + ' ')"
    timeout_seconds: 10
    retries: 3
    fail_action: escalate
    reason: A server that listens is not down, though it may listen at another address or socket.
  - name: no_server_runs
    type: process
    when: "steps.?look_again.?exit.orValue(0) == 2 && (has(service.unit) ? steps.?its_unit_does_not_run.?sub_state.orValue('') == 'exited' : !has(service.port))"
    match: { cmdline: "^([^ ]*/)?(postgres|postmaster):?( |$)" }
    operation: count
    expect: result.count == 0
    retries: 5
    fail_action: escalate
    reason: A unit that starts every cluster would restart those that run. Configure the `unit` of
      this one, as postgresql@15-main.
  - name: whom_its_old_pid_file_names
    type: command
    when: has(service.unit) && has(service.data_dir) && steps.?look_again.?exit.orValue(0) == 2 && !(checks.?its_socket_is_gone.?stdout.orValue('') == 'gone')
    argv: [head, --lines=1, "${service.data_dir}/postmaster.pid"]
    expect_exit: [0, 1]
    timeout_seconds: 5
    fail_action: warn
  - name: somebody_has_that_pid
    type: process
    when: steps.?whom_its_old_pid_file_names.?stdout.orValue('').matches('^[0-9]+\\s*$')
    match: { pid: "${steps.whom_its_old_pid_file_names.stdout.trim()}" }
    operation: count
    fail_action: warn
    reason: After a crash of the host the pid may be that of any other program of the same user, and the server doesn't start.
  - name: who_works_in_its_directory
    type: command
    when: steps.?somebody_has_that_pid.?count.orValue(0) == 1
    argv: [find, -L, /proc, -mindepth, "2", -maxdepth, "2", -path, "/proc/[0-9]*/cwd", -samefile, "${service.data_dir}", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout_seconds: 10
    fail_action: escalate
    reason: Every process of a server works in the directory of its data. Two servers there would destroy it.
  - name: put_its_old_pid_file_aside
    impact: change
    type: command
    when: steps.?who_works_in_its_directory.?exit.orValue(2) <= 1
    argv: [mv, --no-target-directory, "${service.data_dir}/postmaster.pid", "${service.data_dir}/postmaster.pid.old"]
    timeout_seconds: 5
    fail_action: escalate
  - name: forget_earlier_failures
    type: systemd_unit
    when: has(service.unit) && steps.?look_again.?exit.orValue(0) == 2
    unit: ${service.unit}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: warn
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit) && steps.?look_again.?exit.orValue(0) == 2
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 300
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit) && steps.?look_again.?exit.orValue(0) == 2"
    argv: ["${service.restart_command}"]
    timeout_seconds: 300
    fail_action: escalate

verification:
  - name: none_of_the_unit_is_stopped
    type: command
    when: has(service.unit)
    argv: [ps, -e, -o, "stat=,unit:80="]
    expect: "!result.stdout.matches('(?m)^T[^ ]* +' + service.unit + ' *$')"
    timeout_seconds: 10
    retries: 5
  - name: it_accepts_connections
    type: command
    when: "!(has(service.unit) && checks.?what_its_processes_do.?stdout.orValue('').matches('(?m)^T[^ ]* +' + service.unit + ' *$') && !(has(service.port) || has(service.postgres_connect)))"
    argv: [setpriv, "${params.as_its_user}", pg_isready, --username=postgres, -t, "3", "${params.connect}"]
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
  - name: test_new_connection
    type: sql_query
    when: incident.anomalies.exists(a, a.metric.startsWith('database.'))
    new_connection: true
    query: SELECT 1
    expect_rows: 1
    timeout_seconds: 5
    retries: 5
    reason: Where Hale watches this database it can ask it too.
  - name: test_application_health
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 10
    retry_delay: 500ms

no_rollback_reason: A start can't be undone; if the server does not come back, a person is told.
