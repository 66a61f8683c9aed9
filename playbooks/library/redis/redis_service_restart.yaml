metadata:
  name: redis_service_restart
  version: "1.6.0"
  description: >
    Redis is down: its process was killed, crashed or was stopped by a signal, "Could not connect to
    Redis: Connection refused", PING gets no answer, redis_up is 0 and every client of the cache or
    queue fails. Lets a stopped process go on, starts Redis again where nothing listens any more,
    and waits until it has loaded its data and answers. A Redis that runs and is merely busy or
    loading is left alone.
  tags: [redis, restart, crash, down]
  impact: routine
  idempotent: true
  services: [redis, valkey]
  aliases: [keydb, dragonfly]
  not_when:
    - Redis is loading the dataset in memory
    - busy running a script
    - max number of clients reached
    - bad directive in the configuration file
    - bad file format reading the append only file
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: systemd.unit_active, direction: below }
      - { metric: redis.up, direction: below }
      - { metric: redis_up, direction: below }
      - { metric: check.state, direction: above }
    logs:
      - "systemd unit [^ ]+ is down:"
      - "its process is stopped"
      - "could not connect to redis"
      - "redis (can't be read: connection (refused|reset)|did not answer)"
      - "health check .* of redis.* fails: (connection refused|no answer|there is no such socket)"
      - "redis.*(failed: (result )?(signal|exit-code|core-dump)|main process exited)"
      - "systemd unit .* failed: (result )?(signal|core-dump)"
  max_route: execute
  scope: service
  max_duration: 5m
  proof: proven
  references:
    - https://redis.io/docs/latest/operate/oss_and_stack/management/admin/
    - https://redis.io/docs/latest/develop/reference/signals/

parameters:
  connect:
    type: text_list
    description: How redis-cli reaches the server.
    from: "has(service.redis_connect) ? service.redis_connect : ['-h', service.?host.orValue('127.0.0.1'), '-p', string(service.port)]"
    default: ["-h", "127.0.0.1", "-p", "6379"]
  port:
    type: integer
    description: Its port.
    from: service.port
    default: 6379
    min: 1
    max: 65535

diagnose:
  - name: it_does_not_answer
    measures: true
    type: command
    when: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(redis|valkey|keydb|dragonfly)') || service.?port.orValue(0) == 6379 || has(service.redis_connect)"
    argv: [timeout, "1", redis-cli, "${params.connect}", --raw, PING]
    expect_exit: [0, 1, 124]
    expect: "result.exit == 1 && !(has(service.port) || has(service.redis_connect)) && has(service.unit) ? null : !result.stdout.matches('PONG|LOADING|BUSY|MASTERDOWN|NOAUTH|NOPERM|max number')"
    timeout_seconds: 3
  - name: its_unit_is_down
    type: systemd_unit
    when: "has(service.unit) && !(has(service.port) || has(service.redis_connect)) && (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(redis|valkey|keydb|dragonfly)')"
    unit: ${service.unit}
    expect: "result.active_state != 'active' || result.sub_state == 'exited' ? true : null"
    reason: Where its address is only the usual one, a refusal there says little of it.
  - name: it_can_open_and_read_its_files
    type: command
    when: has(service.unit)
    argv: [journalctl, --unit, "${service.unit}", --lines=50, --reverse, --since=-15min, --output=cat, --quiet, --no-pager]
    expect: "result.stdout.matches('(?i)(permission denied([^ ]| [^f]|$)|invalid permissions|(errno|errcode|error number):? 13|by owner only|open the log file|reading the append only file|RDB reading|wrong (signature|RDB checksum)|short read or OOM)') || incident.events.exists(e, e.message.matches('(?i)(invalid permissions|fatal config|reading the append only file|RDB reading|wrong (signature|RDB checksum)|short read or OOM)')) ? false : null"
    timeout: 3500ms
    reason: What may not open its files, or finds them damaged, does not start, however often it is tried.
  - name: its_log_blames_no_file_of_its_data
    type: command
    when: has(service.log_path) || service.?unit.orValue('') == 'redis-server.service'
    argv: [tail, "--lines=20", "${service.?log_path.orValue('/var/log/redis/redis-server.log')}"]
    expect_exit: [0, 1]
    expect: "result.stdout.matches('(?i)(permission denied([^ ]| [^f]|$)|invalid permissions|(errno|errcode|error number):? 13|by owner only|(reading the append only file|error reading the RDB file|wrong signature)[^\\n]*\\n?$)') ? false : null"
    reason: What may not open its files, or ended because of a damaged one, ends again at each start.
  - name: its_data_and_its_port_are_its_own
    type: command
    argv: [find, "${service.?data_dir.orValue('/var/lib/redis')}", -maxdepth, "0",
      -exec, awk, 'NR == 1 { n = $1 } NR == 2 && n * 100 >= $1 * 95 { print "the table of tracked connections has no room" }',
      /proc/sys/net/netfilter/nf_conntrack_count, /proc/sys/net/netfilter/nf_conntrack_max, ";", ",",
      "(", -exec, ss, --tcp, --listening, --numeric, --processes, --no-header, sport, "=", ":${params.port}", ";", -o, -true, ")",
      "!", -user, root, -exec, find, "{}", -maxdepth, "2", -type, f, -user, root,
      "(", -name, "*.aof", -o, -name, "*.rdb", "!", -perm, "-o=r", ")", -print, -quit, ";"]
    expect: "result.stdout.startsWith('the table of tracked connections has no room') && incident.events.exists(e, e.message.matches('(no answer|did not answer|timed out)')) ||
      result.stdout.matches('(?m)^/|\"(nc|ncat|netcat|nc[.][a-z]+|socat|python[0-9.]*)\"') ? false : null"
    reason: It can't load what somebody restored as root, and says so only in its own log. Nor does it start while
      somebody else listens on its port. Where no new connection is let in, it may be well.

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: it_is_this_software
    type: condition
    condition: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(redis|valkey|keydb|dragonfly)') || service.?port.orValue(0) == 6379 || has(service.redis_connect)"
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
    condition: has(service.unit) || has(service.port) || has(service.redis_connect)
    fail_action: escalate
    reason: Its usual port alone doesn't tell whether it is down. Configure `port` of this service.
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
  - name: its_settings_are_those_with_which_it_ran
    type: condition
    condition: checks.?it_is_not_on_its_way.?changed_config_file.orValue('') == ''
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
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run, and on a standby it has to stay down.
  - name: no_other_program_has_its_port
    type: command
    when: checks.?it_is_not_on_its_way.?main_pid.orValue(1) == 0
    argv: [ss, --tcp, --listening, --numeric, --processes, --no-header, sport, "=", ":${params.port}"]
    expect: "!result.stdout.matches('\"(nc|ncat|netcat|nc[.][a-z]+|socat|python[0-9.]*)\"')"
    timeout_seconds: 5
    fail_action: escalate
    reason: While somebody else listens there, it ends at each start.
  - name: when_it_ended
    type: command
    when: has(service.unit) && checks.?it_is_not_on_its_way.?active_state.orValue('') in ['inactive', 'failed']
    argv: [journalctl, --unit, "${service.unit}", --boot, --lines=1, --output=short-monotonic, --quiet, --no-pager]
    timeout_seconds: 10
  - name: nobody_runs_it_by_hand
    type: command
    when: checks.?when_it_ended.?stdout.orValue('').startsWith('[')
    argv: [find, /proc, -mindepth, "2", -maxdepth, "2", -path, "/proc/[0-9]*/cwd", -lname, "${service.?data_dir.orValue('/var/lib/redis')}",
      -execdir, awk, -v, "ended=${checks.when_it_ended.stdout.trim()}",
      "{ sub(/^[^0-9]*/, \"\", ended) } $2 ~ /redis|valkey|keydb|dragonfly/ && $2 !~ /sentinel/ && $22 / 100 > ended + 0 { print $1 }", stat, ";"]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout_seconds: 10
    fail_action: escalate
    reason: Another server was started on its data after it had ended, by somebody who looks into them or repairs them.
      Two would overwrite each other's.
  - name: its_main_program
    type: command
    when: checks.?it_is_not_on_its_way.?main_pid.orValue(0) > 0
    argv: [ps, -o, comm=, -o, stat=, -p, "${checks.it_is_not_on_its_way.main_pid}"]
    expect_exit: [0, 1]
    expect: result.stdout == '' || result.stdout.matches('^(redis|valkey|keydb|dragonfly|docker|podman|conmon)')
    timeout_seconds: 5
    fail_action: escalate
    reason: What its unit is there for still runs, and would end with a restart. Configure `restart_command` of this service.
  - name: its_journal_blames_no_file
    type: command
    when: has(service.unit)
    argv: [journalctl, --unit, "${service.unit}", --lines=50, --reverse, --since=-5min, --output=cat, --quiet, --no-pager]
    expect: "!result.stdout.matches('(?i)(open the log file|permission denied|reading the append only file|RDB reading|wrong (signature|RDB checksum)|short read or OOM)')"
    timeout_seconds: 10
    reason: When it was looked at, it may not have tried to start yet.
  - name: its_log_blames_no_file
    type: command
    when: has(service.log_path)
    argv: [tail, "--lines=1", "${service.log_path}"]
    expect_exit: [0, 1]
    expect: "!result.stdout.matches('(?i)(reading the append only file|error reading the RDB file|wrong signature|permission denied)')"
    timeout_seconds: 10
    reason: What ends because of a damaged file ends again at each start.
  - name: its_data_is_its_own_now
    type: command
    argv: [find, "${service.?data_dir.orValue('/var/lib/redis')}", -maxdepth, "0", "!", -user, root, -exec, find, "{}", -maxdepth, "2", -type, f, -user, root,
      "(", -name, "*.aof", -o, -name, "*.rdb", "!", -perm, "-o=r", ")", -print, -quit, ";"]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout_seconds: 10
    reason: Somebody may be restoring it just now; as root's it can't be loaded.
  - name: it_does_not_answer_now
    type: command
    when: "!checks.?its_main_program.?stdout.orValue('').matches('^(redis|valkey|keydb|dragonfly)[^ ]* +T')"
    argv: [timeout, "1.5", redis-cli, "${params.connect}", --raw, PING]
    expect_exit: [0, 1, 124]
    expect: "!result.stdout.matches('PONG|LOADING|BUSY|MASTERDOWN|NOAUTH|NOPERM|max number')"
    timeout_seconds: 5
    reason: A server that answers anything at all has another trouble, and a restart would lose what
      it has not saved. One that a signal stopped answers nobody.
  - name: nobody_holds_its_clients_back
    type: command
    when: checks.?it_does_not_answer_now.?exit.orValue(0) == 124 && !has(service.redis_connect)
    argv: [curl, --silent, --write-out, "%{time_connect}", --max-time, "1", "dict://${service.?host.orValue('127.0.0.1')}:${params.port}/hale"]
    expect_exit: [0, 1, 7, 28, 52, 56]
    expect: "!result.stdout.contains('unknown')"
    timeout_seconds: 5
    fail_action: escalate
    reason: After CLIENT PAUSE it carries out nothing, and still refuses at once what it does not know. Whoever hands
      over to another host does so. `CLIENT UNPAUSE` ends it if only writes are held back; if all is, its time has to
      run out, or Redis be restarted.
  - name: its_clients_are_not_turned_away_before_it
    type: command
    when: checks.?nobody_holds_its_clients_back.?exit.orValue(0) == 28 && checks.nobody_holds_its_clients_back.stdout == '0.000000'
    argv: [ss, -H, -l, -t, -n, sport, "=", ":${params.port}"]
    expect: result.stdout == '' || result.stdout.matches('(?m)^LISTEN +[1-9]')
    timeout_seconds: 5
    fail_action: escalate
    reason: It listens and nobody waits there, yet no new connection arrives. A firewall's rule does that, and a restart
      would only end the connections that are left.
  - name: nothing_listens_at_another_address
    type: command
    when: has(service.port) && !has(service.host) && !has(service.redis_connect) && checks.?it_does_not_answer_now.?exit.orValue(0) == 1
    argv: [ss, -H, -l, -t, -n, sport, "=", ":${params.port}"]
    expect: result.stdout == ''
    timeout_seconds: 10
    fail_action: escalate
    reason: It listens, though not at 127.0.0.1. Configure `host` of this service.
  - name: it_is_asked_where_it_listens
    type: systemd_unit
    when: has(service.unit) && !(has(service.port) || has(service.redis_connect)) && checks.?it_does_not_answer_now.?exit.orValue(0) == 1
    unit: ${service.unit}
    expect: result.active_state != 'active' || result.sub_state == 'exited'
    timeout_seconds: 10
    fail_action: escalate
    reason: It runs, maybe elsewhere than usual. Configure `port` of this service.

steps:
  - name: let_a_stopped_process_go_on
    type: process
    match: { name: redis-server, state: T }
    operation: signal
    signal: CONT
    grace: 0s
    fail_action: warn
    reason: Nothing is lost that way, and systemd would wait for a stopped process without an end.
  - name: look_again
    type: command
    argv: [timeout, "3", redis-cli, "${params.connect}", --raw, PING]
    expect_exit: [0, 1, 124]
    timeout_seconds: 5
  - name: forget_its_failures
    type: systemd_unit
    when: has(service.unit) && steps.look_again.stderr.contains('Could not connect')
    unit: ${service.unit}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: warn
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit) && steps.look_again.stderr.contains('Could not connect')
    unit: ${service.unit}
    operation: restart
    timeout: 2m
    fail_action: escalate
    reason: Only where nothing listens; what hangs with its socket open may hold data nobody has saved.
  - name: restart_by_command
    type: command
    when: "!has(service.unit) && steps.look_again.stderr.contains('Could not connect')"
    argv: ["${service.restart_command}"]
    timeout: 2m
    fail_action: escalate
  - name: where_it_listens
    type: command
    argv: [ss, -H, -l, -t, -n]
    expect: result.stdout.contains(':' + string(params.port) + ' ')
    timeout_seconds: 5
    retries: 10
    retry_delay: 500ms
    fail_action: warn
    reason: Where no `host` is configured, 127.0.0.1 is asked, and it may listen elsewhere.

verification:
  - name: it_answers
    type: command
    when: "has(service.host) || has(service.redis_connect) || steps.?where_it_listens.?stdout.orValue('').matches('(127[.]0[.]0[.]1|0[.]0[.]0[.]0|[*]|::[]]):' + string(params.port) + ' ') || (has(service.port) || !has(service.unit)) && !steps.?where_it_listens.?stdout.orValue('').contains(':' + string(params.port) + ' ')"
    argv: [timeout, "3", redis-cli, "${params.connect}", --raw, PING]
    expect: result.stdout.matches('PONG|NOAUTH|NOPERM')
    timeout_seconds: 5
    retries: 60
    retry_delay: 1s
    hold: 2s
    reason: It says LOADING until its data is in memory, which is given a minute. One that asks for a
      password answers too.
  - name: it_is_not_loading
    type: command
    when: "has(service.host) || has(service.redis_connect) || steps.?where_it_listens.?stdout.orValue('').matches('(127[.]0[.]0[.]1|0[.]0[.]0[.]0|[*]|::[]]):' + string(params.port) + ' ') || (has(service.port) || !has(service.unit)) && !steps.?where_it_listens.?stdout.orValue('').contains(':' + string(params.port) + ' ')"
    argv: [timeout, "3", redis-cli, "${params.connect}", --raw, INFO, persistence]
    expect: "result.stdout.matches('loading:0|NOAUTH|NOPERM')"
    timeout_seconds: 5
  - name: its_unit_is_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
    retries: 10
    retry_delay: 500ms

no_rollback_reason: A start can't be undone; if Redis does not come back, a person is told.
