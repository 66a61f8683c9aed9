metadata:
  name: memcached_service_restart
  version: "1.5.0"
  description: >
    memcached is down or hangs: its process was killed, crashed or was stopped, connection refused
    on port 11211, stats and version get no answer, memcached_up is 0 and the application falls back
    to its database. Lets a stopped process go on, restarts memcached if that did not help, and
    checks that it answers. It comes back empty; the cache fills again by itself.
  tags: [memcached, cache, restart, down]
  impact: routine
  idempotent: true
  services: [memcached]
  not_when:
    - too many open connections
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: systemd.unit_active, direction: below }
      - { metric: check.state, direction: above }
      - { metric: memcached_up, direction: below }
    logs:
      - "systemd unit [^ ]+ is down:"
      - "its process is stopped"
      - "memcached.*(connection refused|timed out|does not answer|no answer)"
      - "health check .* of memcached.* fails: (connection refused|no answer|its process|there is no such socket)"
      - "memcached.*(failed: (result )?(signal|exit-code|core-dump)|main process exited)"
      - "systemd unit .* failed: (result )?(signal|core-dump)"
      - "failed to (connect|write|read).*11211"
  max_route: execute
  scope: service
  max_duration: 3m
  proof: proven
  references:
    - https://docs.memcached.org/serverguide/
    - https://docs.memcached.org/protocols/basic/

parameters:
  host:
    type: text
    description: Where memcached listens.
    from: service.host
    default: 127.0.0.1
    pattern: "[A-Za-z0-9.:_-]+"
  port:
    type: integer
    description: Its port.
    from: service.port
    default: 11211
    min: 1
    max: 65535
  patience:
    type: text
    description: For how many seconds an answer is waited for; a process that was stopped by a signal and goes on answers at once.
    from: "incident.events.exists(e, e.message.contains('its process is stopped by a signal')) ? '0.5' : '1.5'"
    default: "1.5"
    pattern: "[0-9.]+"

diagnose:
  - name: it_does_not_answer
    measures: true
    type: command
    when: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(memcache)') || service.?port.orValue(0) == 11211"
    argv: [curl, -s, -m, "${params.patience == '0.5' ? '0.5' : '1'}", "gopher://${params.host}:${params.port}/_version%0d%0aquit%0d%0a"]
    expect_exit: [0, 7, 28, 52, 55, 56]
    expect: "result.exit == 7 && !has(service.port) && has(service.unit) ? null : !result.stdout.contains('VERSION') && result.exit in [7, 28]"
    timeout_seconds: 3
  - name: its_unit_is_down
    type: systemd_unit
    when: "has(service.unit) && !has(service.port) && (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(memcache)')"
    unit: ${service.unit}
    expect: "result.active_state != 'active' || result.sub_state == 'exited' ? true : null"
    reason: Where its address is only the usual one, a refusal there says little of it.
  - name: its_clients_find_no_socket
    type: condition
    when: "incident.events.exists(e, e.message.matches('^health check .* fails: there is no such socket'))"
    condition: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(memcache)')"
  - name: no_setting_keeps_it_down
    type: command
    when: has(service.unit)
    argv: [journalctl, --unit, "${service.unit}", --lines=30, --reverse, --since=-1h, --output=cat, --quiet, --no-pager]
    expect: >-
      !(result.stdout.matches("^((([^S\\n]|S[^t\\n]|St[^a\\n]|Sta[^r\\n]|Star[^t\\n]|Start[^e\\n])[^\\n]*)?\\n)*[^\\n]*Failed with result '(exit-code|start-limit-hit|protocol)'") && result.stdout.matches('(?i)^((([^S\\n]|S[^t\\n]|St[^a\\n]|Sta[^r\\n]|Star[^t\\n]|Start[^e\\n])[^\\n]*)?\\n)*[^\\n]*(unrecognized (option|configuration|argument)|(unknown|unexpected) (option|variable|field|directive|parameter|argument)|illegal argument|invalid (option|config|value|parameter)|bad (config|directive)|fatal config|contains errors|parse error|syntax error|interface conversion|failed_to_prepare_config|config[a-z]* (file )?(error|failed|invalid)|(error|failure).{0,40} config)')) ? null : false
    timeout: 3500ms
    reason: What ended because of a setting since its last start ends so at the next one.

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: it_is_this_software
    type: condition
    condition: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(memcache)') || service.?port.orValue(0) == 11211"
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
  - name: it_does_not_answer_now
    type: command
    argv: [curl, -s, -w, "%{time_connect}", -m, "${params.patience}", "gopher://${params.host}:${params.port}/_version%0d%0aquit%0d%0a"]
    expect_exit: [0, 7, 28, 52, 55, 56]
    expect: "!result.stdout.contains('VERSION')"
    timeout_seconds: 5
    reason: A cache that answers is not emptied.
  - name: its_clients_are_not_turned_away_before_it
    type: command
    when: checks.?it_does_not_answer_now.?exit.orValue(0) == 28 && checks.it_does_not_answer_now.stdout == '0.000000'
    argv: [ss, -H, -l, -t, -n, sport, "=", ":${params.port}"]
    expect: result.stdout == '' || result.stdout.matches('(?m)^LISTEN +[1-9]')
    timeout_seconds: 5
    fail_action: escalate
    reason: It listens and nobody waits there, yet no new connection arrives. A firewall's rule does that, and a restart
      would only end the connections that are left.
  - name: nothing_listens_at_another_address
    type: command
    when: has(service.port) && !has(service.host) && checks.it_does_not_answer_now.exit == 7
    argv: [ss, -H, -l, -t, -n, sport, "=", ":${params.port}"]
    expect: result.stdout == ''
    timeout_seconds: 10
    fail_action: escalate
    reason: It listens, though not at 127.0.0.1. Configure `host` of this service.
  - name: who_listens_at_a_path
    type: command
    when: "incident.events.exists(e, e.message.matches('^health check .* fails: there is no such socket'))"
    argv: [ss, -H, -l, -x, -p]
    timeout_seconds: 10
    fail_action: warn
  - name: its_socket
    type: command
    when: checks.?who_listens_at_a_path.?stdout.orValue('') != ''
    argv: [awk, '/"memcached",pid=/ && $5 ~ /^\// { n++; path = $5 } END { if (n == 1) print path }']
    stdin: ${checks.who_listens_at_a_path.stdout}
    timeout_seconds: 5
    fail_action: warn
  - name: its_socket_is_gone
    type: command
    when: checks.?its_socket.?stdout.orValue('') != ''
    argv: [test, "!", -e, "${checks.its_socket.stdout.trim()}"]
    timeout_seconds: 5
    fail_action: escalate
    reason: It is there, so the health check asks at another path than that at which it listens.
  - name: it_is_asked_where_it_listens
    type: systemd_unit
    when: >-
      has(service.unit) && !has(service.port) && checks.it_does_not_answer_now.exit == 7 &&
      checks.?its_socket.?stdout.orValue('') == ''
    unit: ${service.unit}
    expect: result.active_state != 'active' || result.sub_state == 'exited'
    timeout_seconds: 10
    fail_action: escalate
    reason: It runs, maybe elsewhere than usual. Configure `port` of this service.

steps:
  - name: let_a_stopped_process_go_on
    type: process
    match: { name: memcached, state: T }
    operation: signal
    signal: CONT
    grace: 0s
    fail_action: warn
    reason: That way it keeps what it has cached.
  - name: look_again
    type: command
    argv: [curl, -s, -m, "3", "gopher://${params.host}:${params.port}/_version%0d%0aquit%0d%0a"]
    expect_exit: [0, 7, 28, 52, 55, 56]
    timeout_seconds: 5
  - name: forget_its_failures
    type: systemd_unit
    when: has(service.unit) && !steps.look_again.stdout.contains('VERSION')
    unit: ${service.unit}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: warn
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit) && !steps.look_again.stdout.contains('VERSION')
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 100
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit) && !steps.look_again.stdout.contains('VERSION')"
    argv: ["${service.restart_command}"]
    timeout_seconds: 100
    fail_action: escalate
  - name: where_it_listens
    type: command
    when: checks.?its_socket.?stdout.orValue('') == ''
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
    when: "has(service.host) || steps.?where_it_listens.?stdout.orValue('').matches('(127[.]0[.]0[.]1|0[.]0[.]0[.]0|[*]|::[]]):' + string(params.port) + ' ') || (has(service.port) || !has(service.unit)) && !steps.?where_it_listens.?stdout.orValue('').contains(':' + string(params.port) + ' ')"
    argv: [curl, -s, -m, "3", "gopher://${params.host}:${params.port}/_version%0d%0aquit%0d%0a"]
    expect: result.stdout.contains('VERSION')
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 2s
  - name: its_socket_is_back
    type: command
    when: checks.?its_socket.?stdout.orValue('') != ''
    argv: [test, -S, "${checks.its_socket.stdout.trim()}"]
    timeout_seconds: 5
    retries: 20
    retry_delay: 250ms
    hold: 2s
  - name: its_unit_is_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active

no_rollback_reason: A cache has nothing to go back to; it fills again as it is used.
