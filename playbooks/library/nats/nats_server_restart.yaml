metadata:
  name: nats_server_restart
  version: "1.8.0"
  description: >
    The NATS server is down or hangs: nats-server was killed, crashed or stopped, connection
    refused on port 4222, healthz and varz do not answer, clients log "no servers available for
    connection" and reconnect in vain. Lets a stopped process go on, restarts the server if that
    did not help, and checks that it greets clients with its INFO line.
  tags: [nats, jetstream, restart, crash, down]
  impact: routine
  idempotent: true
  services: [nats]
  not_when:
    - maximum connections exceeded
    - JetStream corrupt store
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: systemd.unit_active, direction: below }
      - { metric: check.state, direction: above }
      - { metric: gnatsd_up, direction: below }
      - { metric: nats_up, direction: below }
    logs:
      - "systemd unit [^ ]+ is down:"
      - "its process is stopped"
      - "no servers available for connection"
      - "health check .* of nats.* fails: (connection refused|no answer|its process)"
      - "nats.*(connection refused|does not answer|stale connection)"
      - "nats.*(failed: (result )?(signal|exit-code|core-dump)|main process exited)"
  max_route: execute
  scope: service
  max_duration: 5m
  proof: proven
  references:
    - https://docs.nats.io/running-a-nats-service/introduction/running
    - https://docs.nats.io/running-a-nats-service/nats_admin/monitoring
    - https://docs.nats.io/running-a-nats-service/nats_admin/signals

parameters:
  host:
    type: text
    description: Where the server listens for clients.
    from: service.host
    default: 127.0.0.1
    pattern: "[A-Za-z0-9.:_-]+"
  port:
    type: integer
    description: The port for clients. Of a failed server whose port nobody knows it is one where nobody listens, since another server may have the usual one.
    from: >-
      has(service.port) ? service.port : has(service.unit) && !service.unit.startsWith('nats') &&
      incident.events.exists(e, e.message.startsWith('systemd unit ' + service.unit) && e.message.matches(' (failed|is down): ')) ? 1 : 4222
    default: 4222
    min: 1
    max: 65535
  patience:
    type: text
    description: For how many seconds its greeting is waited for; a process that was stopped by a signal and goes on greets at once.
    from: "incident.events.exists(e, e.message.contains('its process is stopped by a signal')) ? '0.5' : '1'"
    default: "1"
    pattern: "[0-9.]+"

diagnose:
  - name: it_greets_nobody
    measures: true
    type: command
    when: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(nats)') || service.?port.orValue(0) == 4222"
    argv: [curl, -s, -m, "1", "telnet://${params.host}:${params.port}"]
    expect_exit: [0, 7, 8, 28, 52, 56]
    expect: "result.exit == 7 && !has(service.port) && has(service.unit) ? null : !result.stdout.contains('INFO {')"
    timeout_seconds: 3
    reason: A server that lives greets whoever connects with its INFO line.
  - name: its_unit_is_down
    type: systemd_unit
    when: "has(service.unit) && !has(service.port) && (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(nats)')"
    unit: ${service.unit}
    expect: "result.active_state != 'active' || result.sub_state == 'exited' ? true : null"
    reason: Where its address is only the usual one, a refusal there says little of it.
  - name: it_may_open_its_files
    type: command
    when: has(service.unit)
    argv: [journalctl, --unit, "${service.unit}", --lines=50, --reverse, --since=-15min, --output=cat, --quiet, --no-pager]
    expect: "result.stdout.matches('(?i)(permission denied([^ ]| [^f]|$)|invalid permissions|(errno|errcode|error number):? 13|not writable|storage directory is not a directory|by owner only)') || incident.events.exists(e, e.message.matches('(?i)(permission denied([^ ]| [^f]|$)|invalid permissions|not writable|storage directory is not a directory)')) ? false : null"
    timeout: 3500ms
    reason: What may not open its files does not start, however often it is tried. NATS takes a storage directory that it may not look into for none.
  - name: no_setting_keeps_it_down
    type: command
    when: has(service.unit)
    argv: [journalctl, --unit, "${service.unit}", --lines=30, --reverse, --since=-1h, --output=cat, --quiet, --no-pager]
    expect: >-
      !(result.stdout.matches("^((([^S\\n]|S[^t\\n]|St[^a\\n]|Sta[^r\\n]|Star[^t\\n]|Start[^e\\n])[^\\n]*)?\\n)*[^\\n]*Failed with result '(exit-code|start-limit-hit|protocol)'") && result.stdout.matches('(?i)^((([^S\\n]|S[^t\\n]|St[^a\\n]|Sta[^r\\n]|Star[^t\\n]|Start[^e\\n])[^\\n]*)?\\n)*[^\\n]*(unrecognized (option|configuration|argument)|(unknown|unexpected) (option|variable|field|directive|parameter|argument)|illegal argument|invalid (option|config|value|parameter)|bad (config|directive)|fatal config|contains errors|parse error|variable reference for|syntax error|interface conversion|failed_to_prepare_config|config[a-z]* (file )?(error|failed|invalid)|(error|failure).{0,40} config)')) ? null : false
    timeout: 3500ms
    reason: What ended because of a setting since its last start ends so at the next one.
  - name: its_port_is_its_own
    type: command
    argv: [ss, --tcp, --listening, --numeric, --processes, --no-header, "sport = :${params.port}"]
    expect: "result.stdout.matches('\"(nc|ncat|netcat|nc[.][a-z]+|socat|python[0-9.]*)\"') ? false : null"
    reason: It does not start while somebody else listens on its port, and says so only in its own log.

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: it_is_this_software
    type: condition
    condition: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(nats)') || service.?port.orValue(0) == 4222"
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
      !(result.stdout.matches("^((([^S\\n]|S[^t\\n]|St[^a\\n]|Sta[^r\\n]|Star[^t\\n]|Start[^e\\n])[^\\n]*)?\\n)*[^\\n]*Failed with result '(exit-code|start-limit-hit|protocol)'") && result.stdout.matches('(?i)^((([^S\\n]|S[^t\\n]|St[^a\\n]|Sta[^r\\n]|Star[^t\\n]|Start[^e\\n])[^\\n]*)?\\n)*[^\\n]*(unrecognized (option|configuration|argument)|(unknown|unexpected) (option|variable|field|directive|parameter|argument)|illegal argument|invalid (option|config|value|parameter)|bad (config|directive)|fatal config|contains errors|parse error|variable reference for|syntax error|interface conversion|failed_to_prepare_config|config[a-z]* (file )?(error|failed|invalid)|(error|failure).{0,40} config)'))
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
  - name: it_greets_nobody_now
    type: command
    argv: [curl, -s, -w, "%{time_connect}", -m, "${params.patience}", "telnet://${params.host}:${params.port}"]
    expect_exit: [0, 7, 8, 28, 52, 56]
    expect: "!result.stdout.contains('INFO {')"
    timeout_seconds: 5
    reason: A server that greets its clients is not restarted.
  - name: its_clients_are_not_turned_away_before_it
    type: command
    when: checks.?it_greets_nobody_now.?exit.orValue(0) == 28 && checks.it_greets_nobody_now.stdout == '0.000000'
    argv: [ss, -H, -l, -t, -n, sport, "=", ":${params.port}"]
    expect: result.stdout == '' || result.stdout.matches('(?m)^LISTEN +[1-9]')
    timeout_seconds: 5
    fail_action: escalate
    reason: It listens and nobody waits there, yet no new connection arrives. A firewall's rule does that, and a restart
      would only end the connections that are left.
  - name: nothing_listens_at_another_address
    type: command
    when: has(service.port) && !has(service.host) && checks.it_greets_nobody_now.exit == 7
    argv: [ss, -H, -l, -t, -n, sport, "=", ":${params.port}"]
    expect: result.stdout == ''
    timeout_seconds: 10
    fail_action: escalate
    reason: It listens, though not at 127.0.0.1. Configure `host` of this service.
  - name: it_is_asked_where_it_listens
    type: systemd_unit
    when: has(service.unit) && !has(service.port) && checks.it_greets_nobody_now.exit == 7
    unit: ${service.unit}
    expect: result.active_state != 'active' || result.sub_state == 'exited'
    timeout_seconds: 10
    fail_action: escalate
    reason: It runs, maybe elsewhere than usual. Configure `port` of this service.

steps:
  - name: let_a_stopped_process_go_on
    type: process
    match: { name: nats-server, state: T }
    operation: signal
    signal: CONT
    grace: 0s
    fail_action: warn
  - name: look_again
    type: command
    argv: [curl, -s, -m, "0.3", "telnet://${params.host}:${params.port}"]
    expect_exit: [0, 7, 8, 28, 52, 56]
    expect: result.exit == 7 || result.stdout.contains('INFO {')
    timeout_seconds: 5
    retries: 3
    retry_delay: 200ms
    fail_action: warn
  - name: forget_its_failures
    type: systemd_unit
    when: has(service.unit) && !steps.look_again.stdout.contains('INFO {')
    unit: ${service.unit}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: warn
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit) && !steps.look_again.stdout.contains('INFO {')
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout: 100s
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit) && !steps.look_again.stdout.contains('INFO {')"
    argv: ["${service.restart_command}"]
    timeout: 100s
    fail_action: escalate
  - name: where_it_listens
    type: command
    when: params.port != 1
    argv: [ss, -H, -l, -t, -n]
    expect: result.stdout.contains(':' + string(params.port) + ' ')
    timeout_seconds: 5
    retries: 10
    retry_delay: 500ms
    fail_action: warn
    reason: Where no `host` is configured, 127.0.0.1 is asked, and it may listen elsewhere.

verification:
  - name: it_greets_clients
    type: command
    when: "has(service.host) || steps.?where_it_listens.?stdout.orValue('').matches('(127[.]0[.]0[.]1|0[.]0[.]0[.]0|[*]|::[]]):' + string(params.port) + ' ') || (has(service.port) || !has(service.unit)) && !steps.?where_it_listens.?stdout.orValue('').contains(':' + string(params.port) + ' ')"
    argv: [curl, -s, -m, "0.3", "telnet://${params.host}:${params.port}"]
    expect_exit: [0, 8, 28, 52, 56]
    expect: result.stdout.contains('INFO {')
    timeout_seconds: 5
    retries: 30
    retry_delay: 1s
    hold: 2s
  - name: it_says_that_it_is_healthy
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 30
    retry_delay: 1s
  - name: its_unit_is_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
    retries: 10
    retry_delay: 1s
    hold: 2s

no_rollback_reason: A start can't be undone; if the server does not come back, a person is told.
