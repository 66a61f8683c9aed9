metadata:
  name: rabbitmq_node_restart
  version: "1.9.0"
  description: >
    A RabbitMQ node is down: beam.smp was killed or crashed, connection refused on port 5672,
    "RabbitMQ on node is not running or has not fully booted yet", rabbitmq_up is 0, publishers
    and consumers cannot connect. Starts the application again if only that was stopped, else
    restarts the node by its unit or command, and waits until it has booted, listens and raises
    no alarm of its own.
  tags: [rabbitmq, restart, crash, node, down]
  impact: routine
  idempotent: true
  services: [rabbitmq]
  not_when:
    - memory resource limit alarm
    - partitioned network of the cluster
    - mnesia tables inconsistent after a crash
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: systemd.unit_active, direction: below }
      - { metric: check.state, direction: above }
      - { metric: rabbitmq_up, direction: below }
      - { metric: rabbitmq_identity_info, direction: below }
    logs:
      - "rabbitmq on node .* is not running"
      - "health check .* of rabbitmq.* fails: (connection refused|no answer|its process)"
      - "rabbitmq.*(connection refused|does not answer|node is down)"
      - "systemd unit [^ ]+ is down:"
      - "rabbitmq.*(failed: (result )?(signal|exit-code|core-dump|timeout)|main process exited)"
      - "unable to perform an operation on node"
  max_route: execute
  scope: service
  max_duration: 5m
  proof: proven
  references:
    - https://www.rabbitmq.com/docs/man/rabbitmqctl.8
    - https://www.rabbitmq.com/docs/monitoring#health-checks

parameters:
  host:
    type: text
    description: Where the node's AMQP listener is.
    from: service.host
    default: 127.0.0.1
    pattern: "[A-Za-z0-9.:_-]+"
  port:
    type: integer
    description: Its port.
    from: service.port
    default: 5672
    min: 1
    max: 65535

diagnose:
  - name: nothing_listens
    measures: true
    type: command
    when: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(rabbit)') || service.?port.orValue(0) == 5672"
    argv: [curl, -s, -o, /dev/null, -m, "1", "telnet://${params.host}:${params.port}"]
    expect_exit: [0, 7, 28, 52, 56]
    expect: "result.exit == 7 && !has(service.port) && has(service.unit) ? null : result.exit == 7"
    timeout_seconds: 3
    reason: A broker that lives takes the connection; it is told nothing, so that it complains of nothing.
  - name: its_unit_is_down
    type: systemd_unit
    when: "has(service.unit) && !has(service.port) && (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(rabbit)')"
    unit: ${service.unit}
    expect: "result.active_state != 'active' || result.sub_state == 'exited' ? true : null"
    reason: Where its address is only the usual one, a refusal there says little of it.
  - name: it_may_open_its_files
    type: command
    when: has(service.unit)
    argv: [journalctl, --unit, "${service.unit}", --lines=50, --reverse, --since=-15min, --output=cat, --quiet, --no-pager]
    expect: "result.stdout.matches('(?i)(permission denied([^ ]| [^f]|$)|invalid permissions|(errno|errcode|error number):? 13|by owner only|set up standard (output|error): no such file)') || incident.events.exists(e, e.message.matches('invalid permissions')) ? false : null"
    timeout: 3500ms
    reason: What may not open its files, or has no directory for its log, does not start, however often it is tried.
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
    condition: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(rabbit)') || service.?port.orValue(0) == 5672"
    reason: No other service is restarted for it. Configure `software` of this service if it is the one.
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: "incident.severity in ['warning', 'critical']"
  - name: there_is_a_way_to_restart
    type: condition
    condition: has(service.unit) || has(service.restart_command)
    fail_action: escalate
    reason: Configure `unit` or `restart_command` of this service.
  - name: it_is_known_where_to_ask
    type: condition
    condition: has(service.unit) || has(service.port)
    fail_action: escalate
    reason: Its usual port alone doesn't tell whether it is down. Configure `port` of this service.
  - name: nobody_is_stopping_or_starting_it
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: "!(result.active_state in ['activating', 'deactivating', 'reloading']) || result.sub_state.startsWith('auto-restart')"
    timeout_seconds: 10
    fail_action: wait
    max_wait_seconds: 60
    reason: Whoever stops it to copy or restore its files may leave them to root, which can be seen only afterwards.
  - name: whose_cookie_others_may_read
    type: command
    argv: [find, "${service.?data_dir.orValue('/var/lib/rabbitmq')}/.erlang.cookie", -type, f, -links, "1", -perm, /077, "!", -user, root, -printf, "%u"]
    expect_exit: [0, 1]
    timeout_seconds: 5
    fail_action: warn
    reason: Its runtime does not start while others may read its cookie.
  - name: user_of_the_unit
    type: command
    when: has(service.unit)
    argv: [systemctl, show, "--property=User", --value, --, "${service.unit}"]
    timeout_seconds: 10
    fail_action: warn
  - name: what_of_its_data_is_not_its_own
    type: command
    when: checks.?user_of_the_unit.?stdout.orValue('').trim().matches('^[a-z_][a-z0-9_-]*$') && checks.user_of_the_unit.stdout.trim() != 'root'
    argv: [find, "${service.?data_dir.orValue('/var/lib/rabbitmq')}", -maxdepth, "3", -user, root, "(", -name, .erlang.cookie, -o, -path, "*/mnesia*", ")", -print, -quit]
    expect_exit: [0, 1]
    timeout_seconds: 5
    fail_action: warn
  # What systemd itself writes there is root's, and is meant to be.
  - name: what_of_its_logs_is_not_its_own
    type: command
    when: checks.?user_of_the_unit.?stdout.orValue('').trim().matches('^[a-z_][a-z0-9_-]*$') && checks.user_of_the_unit.stdout.trim() != 'root'
    argv: [find, "${service.?log_dir.orValue('/var/log/rabbitmq')}", -maxdepth, "1", -user, root, "(", -type, d, -name, "*rabbitmq*", -o, -type, f, -links, "1", -name, "rabbit@*", ")", -print, -quit]
    expect_exit: [0, 1]
    timeout_seconds: 5
    fail_action: warn
  - name: it_is_not_on_its_way
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: >-
      !(result.active_state in ['activating', 'deactivating', 'reloading']) || result.sub_state.startsWith('auto-restart') &&
      (checks.?whose_cookie_others_may_read.?stdout.orValue('') != '' ||
      checks.?what_of_its_data_is_not_its_own.?stdout.orValue('') != '' ||
      checks.?what_of_its_logs_is_not_its_own.?stdout.orValue('') != '' || result.restarts < 3 && !result.?crashed_on_start.orValue(true))
    timeout_seconds: 10
    fail_action: wait
    max_wait_seconds: 60
    reason: Its owner, or systemd, may be restarting it just now.
  - name: nothing_else_is_kept_there
    type: command
    when: checks.?what_of_its_data_is_not_its_own.?stdout.orValue('') != ''
    argv: [find, "${service.?data_dir.orValue('/var/lib/rabbitmq')}", -xdev, "(", "!", -user, "${checks.user_of_the_unit.stdout.trim()}", "!", -user, root, -o, -type, f, -user, root, -perm, /111, ")", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 60
    fail_action: escalate
    reason: Files of a third user and programs of root may be there for a reason that only people know.
  - name: nobody_copies_its_data
    type: command
    when: checks.?what_of_its_data_is_not_its_own.?stdout.orValue('') != ''
    argv: [find, /proc, -mindepth, "3", -maxdepth, "3", -path, "/proc/[0-9]*/fd/*", -user, root, -lname, "${service.?data_dir.orValue('/var/lib/rabbitmq')}/*", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: Root may be copying it still, and half of it would be worse than none.
  - name: its_settings_are_those_with_which_it_ran
    type: condition
    condition: >-
      checks.?it_is_not_on_its_way.?changed_config_file.orValue('') == '' ||
      checks.?whose_cookie_others_may_read.?stdout.orValue('') != '' ||
      checks.?what_of_its_data_is_not_its_own.?stdout.orValue('') != ''
    fail_action: escalate
    reason: Somebody changed them since it last ran well, and it ends right after each start. Whether they are wrong
      is for him to say.
  - name: it_stopped_at_no_setting
    type: command
    when: has(service.unit)
    argv: [journalctl, --unit, "${service.unit}", --lines=30, --reverse, --since=-1h, --output=cat, --quiet, --no-pager]
    expect: >-
      !(result.stdout.matches("^((([^S\\n]|S[^t\\n]|St[^a\\n]|Sta[^r\\n]|Star[^t\\n]|Start[^e\\n])[^\\n]*)?\\n)*[^\\n]*Failed with result '(exit-code|start-limit-hit|protocol)'") && result.stdout.matches('(?i)^((([^S\\n]|S[^t\\n]|St[^a\\n]|Sta[^r\\n]|Star[^t\\n]|Start[^e\\n])[^\\n]*)?\\n)*[^\\n]*(unrecognized (option|configuration|argument)|(unknown|unexpected) (option|variable|field|directive|parameter|argument)|illegal argument|invalid (option|config|value|parameter)|bad (config|directive)|fatal config|contains errors|parse error|syntax error|interface conversion|failed_to_prepare_config|config[a-z]* (file )?(error|failed|invalid)|(error|failure).{0,40} config)'))
    timeout_seconds: 10
    fail_action: escalate
    reason: What ends because of a setting ends again at each start; a person has to correct it.
  - name: its_log_blames_no_setting
    type: command
    argv:
      - awk
      - >-
        / completed with [0-9]+ plugins/ { said = "" }
        /eaddrnotavail|failed_to_prepare_config|invalid_config|error_during_(parsing|generating)|(cacert|cert|key)file.*enoent/ { said = substr($0, 1, 500) }
        END { print said }
      - ${service.?log_dir.orValue('/var/log/rabbitmq')}/rabbitmq-server.log
    expect_exit: [0, 2]
    expect: result.stdout.trim() == ''
    timeout_seconds: 10
    fail_action: escalate
    reason: Its unit's journal does not tell why it ended. It would end again for an address that is not this host's.
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run, and on a standby it has to stay down.
  - name: nobody_is_at_work_on_it
    type: process
    match: { cmdline: "(^|[ /])rabbitmqctl .*(stop_app|start_app|reset|join_cluster|forget_cluster_node|rename_cluster_node|force_boot|change_cluster_node_type)( |$)" }
    operation: count
    expect: result.count == 0
    timeout_seconds: 10
    fail_action: wait
    max_wait_seconds: 60
    reason: A start fails while the broker is still being stopped, and would disturb whoever resets it or lets it
      join others.
  - name: nothing_listens_now
    type: command
    argv: [curl, -s, -o, /dev/null, -m, "1", "telnet://${params.host}:${params.port}"]
    expect_exit: [0, 1, 7, 28, 52, 56]
    expect: result.exit == 7 || result.exit == 1 && has(service.unit)
    timeout_seconds: 5
    reason: A broker that accepts connections has another trouble than being down.
  - name: nothing_listens_at_another_address
    type: command
    when: has(service.port) && !has(service.host) || checks.nothing_listens_now.exit == 1
    argv: [ss, -H, -l, -t, -n, sport, "=", ":${params.port}"]
    expect: result.stdout == ''
    timeout_seconds: 10
    fail_action: escalate
    reason: It listens, though not at 127.0.0.1. Configure `host` of this service.
  - name: its_unit_is_down_too
    type: systemd_unit
    when: checks.nothing_listens_now.exit == 1
    unit: ${service.unit}
    expect: result.active_state != 'active'
    timeout_seconds: 10
    fail_action: escalate
    reason: A curl without telnet can't tell whether it takes connections, and its unit is active.
  - name: it_is_asked_where_it_listens
    type: systemd_unit
    when: has(service.unit) && !has(service.port) && checks.nothing_listens_now.exit == 7
    unit: ${service.unit}
    expect: result.active_state != 'active' || result.sub_state == 'exited'
    timeout_seconds: 10
    fail_action: escalate
    reason: It runs, maybe elsewhere than usual. Configure `port` of this service.
  - name: nobody_drained_it
    type: command
    when: checks.nothing_listens_now.exit == 7 && checks.?it_is_not_on_its_way.?active_state.orValue('active') == 'active'
    argv: [timeout, "20", rabbitmq-diagnostics, -q, status]
    expect_exit: [0, 1, 2, 64, 69, 70, 75, 78, 124]
    expect: "!result.stdout.matches('under maintenance[?]?: true')"
    timeout_seconds: 30
    fail_action: escalate
    reason: An operator took it out of service, as before an upgrade, and puts it back by `rabbitmq-upgrade revive`.
  - name: runtimes_at_work
    type: process
    match: { name: beam.smp }
    operation: count
    fail_action: warn
    reason: Where none is at work, it needs no seconds of another one to find that out.
  - name: is_its_runtime_up
    type: command
    when: steps.?runtimes_at_work.?count.orValue(1) > 0
    argv:
      - timeout
      - "20"
      - >-
        ${checks.?nobody_drained_it.?exit.orValue(69) == 0 || checks.?nobody_drained_it.?stderr.orValue('').contains('app to be running on') ?
        ['true'] : ['rabbitmq-diagnostics', '-q', 'ping']}
    expect_exit: [0, 1, 64, 69, 75, 124]
    timeout_seconds: 30
    reason: Each question to its own tools costs seconds, and the runtime may just have answered one.

steps:
  - name: close_its_cookie
    impact: change
    type: command
    when: checks.?whose_cookie_others_may_read.?stdout.orValue('') != ''
    argv: [runuser, -u, "${checks.whose_cookie_others_may_read.stdout}", --, chmod, "go=", "${service.?data_dir.orValue('/var/lib/rabbitmq')}/.erlang.cookie"]
    timeout_seconds: 5
    fail_action: escalate
    reason: Its own tools refuse to ask anything while others may read it, and whoever runs already knows it.
  - name: start_the_application
    reverses: the RabbitMQ application was stopped
    type: command
    when: steps.?is_its_runtime_up.?exit.orValue(69) == 0
    argv: [rabbitmqctl, -q, start_app]
    timeout_seconds: 120
    retries: 3
    retry_delay: 1s
    fail_action: escalate
    reason: The runtime is up; what was stopped is only the broker in it.
  - name: give_its_data_back
    impact: change
    type: command
    when: checks.?what_of_its_data_is_not_its_own.?stdout.orValue('') != '' && steps.?is_its_runtime_up.?exit.orValue(69) != 0
    argv: [find, "${service.?data_dir.orValue('/var/lib/rabbitmq')}", -xdev, "(", -type, d, -o, -type, f, -links, "1", ")", -user, root, -execdir, chown, --no-dereference, "${checks.user_of_the_unit.stdout.trim()}:", "{}", +]
    timeout: 2m
    fail_action: escalate
    reason: Somebody restored it or ran the node as root, and it does not start while its data is not its own.
  - name: give_its_logs_back
    impact: change
    type: command
    when: checks.?what_of_its_logs_is_not_its_own.?stdout.orValue('') != '' && steps.?is_its_runtime_up.?exit.orValue(69) != 0
    argv: [find, "${service.?log_dir.orValue('/var/log/rabbitmq')}", -maxdepth, "1", -user, root, "(", -type, d, -name, "*rabbitmq*", -o, -type, f, -links, "1", -name, "rabbit@*", ")", -execdir, chown, --no-dereference, "${checks.user_of_the_unit.stdout.trim()}", "{}", +]
    timeout_seconds: 30
    fail_action: escalate
    reason: It does not start either where it may not write its log.
  - name: forget_its_failures
    type: systemd_unit
    when: has(service.unit) && steps.?is_its_runtime_up.?exit.orValue(69) != 0
    unit: ${service.unit}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: warn
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit) && steps.?is_its_runtime_up.?exit.orValue(69) != 0
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout: 3m
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit) && steps.?is_its_runtime_up.?exit.orValue(69) != 0"
    argv: ["${service.restart_command}"]
    timeout: 3m
    fail_action: escalate

verification:
  # Its last act of a boot is to listen. Each question to its own tools costs seconds, so that they are asked
  # only where nobody knows its port.
  - name: it_listens_for_clients
    type: command
    when: has(service.port)
    argv: [ss, -H, -l, -t, -n, sport, "=", ":${params.port}"]
    expect: result.stdout != ''
    timeout_seconds: 5
    retries: 60
    retry_delay: 1s
    hold: 2s
  - name: it_has_booted
    type: command
    when: "!has(service.port)"
    argv: [rabbitmq-diagnostics, -q, check_running]
    timeout_seconds: 20
    retries: 60
    retry_delay: 500ms
  - name: it_listens
    type: command
    when: "!has(service.port)"
    argv: [rabbitmq-diagnostics, -q, check_port_connectivity]
    timeout_seconds: 20
    retries: 30
    retry_delay: 500ms
    hold: 2s
  - name: it_raises_no_alarm
    type: command
    when: "!has(service.port)"
    argv: [rabbitmq-diagnostics, -q, check_local_alarms]
    timeout_seconds: 20
    fail_action: warn
  - name: its_unit_is_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
    retries: 10
    retry_delay: 1s

no_rollback_reason: A start can't be undone; if the node does not come back, a person is told.
