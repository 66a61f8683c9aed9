metadata:
  name: haproxy_service_restart
  version: "1.5.1"
  description: >
    HAProxy is gone or hangs: its health check gets "connection refused", a reset or no answer in
    time on every frontend, haproxy.service has failed, its worker is stopped or spins, the runtime
    socket does not react. The configuration on disk is valid. Ends a worker that no longer reacts,
    restarts HAProxy and watches until its frontends answer again.
  tags: [haproxy, restart, down, hang, load balancer]
  impact: routine
  idempotent: true
  proof: proven
  services: [haproxy]
  not_when:
    - haproxy configuration contains errors
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: process.instances, direction: below }
      - { metric: haproxy_up, direction: below }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "systemd unit [^ ]+ is down:"
      - "its process is stopped"
      - "health check .*haproxy.*fails: (connection refused|connection reset|no answer within)"
      - "unit haproxy\\.service failed"
      - "current worker .*exited with code"
      - "All workers exited"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://docs.haproxy.org/2.6/management.html

parameters:
  configuration:
    type: text
    description: The configuration file or directory.
    from: service.haproxy_conf
    default: /etc/haproxy/haproxy.cfg
    pattern: "/[A-Za-z0-9_./@-]+"
  socket:
    type: text
    description: The runtime socket, by which a worker that is alive is told from one that hangs.
    from: service.haproxy_socket
    default: /run/haproxy/admin.sock
    pattern: "/[A-Za-z0-9_./@-]+"
  patience:
    type: text
    description: For how many seconds an answer is waited for; a process that was stopped by a signal and goes on answers at once.
    from: "incident.events.exists(e, e.message.contains('its process is stopped by a signal')) ? '0.5' : '2'"
    default: "2"
    pattern: "[0-9.]+"

diagnose:
  - name: it_is_gone_or_hangs
    measures: true
    type: command
    when: has(service.health_url)
    argv: [curl, -s, -o, /dev/null, -m, "${params.patience == '0.5' ? '0.5' : '1'}", "${service.health_url}"]
    expect_exit: [7, 28, 52, 55, 56]
    timeout: 3500ms
    reason: Whatever status it answers with, a proxy that answers needs no restart.
  - name: its_runtime_socket_does_not_react
    type: command
    when: has(service.haproxy_socket) || service.?unit.orValue('') == 'haproxy.service'
    argv: [socat, "-t${params.patience == '0.5' ? '0.5' : '1'}", "-T${params.patience == '0.5' ? '0.5' : '1'}", "EXEC:echo show info!!STDOUT", "UNIX-CONNECT:${params.socket}"]
    expect_exit: [0, 1]
    expect: "result.stdout.contains('Uptime') ? false : has(service.haproxy_socket) ? true : null"
    timeout: 3500ms
    reason: A worker that answers there is alive; its frontends are full or closed.
  - name: probe_configuration_is_valid
    type: command
    when: has(service.haproxy_conf) || service.?unit.orValue('haproxy').startsWith('haproxy')
    argv: [haproxy, -c, -q, -f, "${params.configuration}"]
    timeout: 3500ms
  - name: probe_nobody_stopped_it_on_purpose
    type: command
    weight: weak
    when: has(service.unit)
    argv: [systemctl, show, "--property=ActiveState,UnitFileState", --, "${service.unit}"]
    expect: "!result.stdout.contains('ActiveState=inactive') ? true : result.stdout.contains('UnitFileState=masked') ? false : result.stdout.contains('UnitFileState=disabled') ? null : true"
  - name: its_unit_starts_haproxy_or_has_failed
    type: command
    when: has(service.unit)
    argv: [systemctl, show, "--property=ActiveState,ExecStart", --, "${service.unit}"]
    expect: >-
      service.unit.startsWith('haproxy') ? (result.stdout.contains('ActiveState=failed') ? true : null) :
      result.stdout.matches('path=[^ ]*/haproxy ') ? true : !result.stdout.contains('path=') ||
      (result.stdout + service.?software.orValue('')).contains('haproxy') ? null : false
    reason: So it is haproxy itself that is gone, whatever its unit is called.

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: nobody_was_told_a_status
    type: condition
    condition: "!incident.events.exists(e, e.message.matches('(?i)(HTTP status|returned error:|HTTP/[0-9.]+) *[2-5][0-9][0-9]'))"
    fail_action: escalate
    reason: A proxy that answers with a status lives; what is behind it has the trouble.
  - name: there_is_a_way_to_restart
    type: condition
    condition: has(service.unit) || has(service.restart_command)
    fail_action: escalate
    reason: Configure `unit` or `restart_command` of this service.
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run, and on a standby it has to stay down.
  # A unit of its own may have a configuration of its own, and says so where it starts haproxy.
  - name: how_it_is_started
    type: command
    when: has(service.unit) && !has(service.haproxy_conf)
    argv: [systemctl, show, --property=ExecStart, --value, --, "${service.unit}"]
    timeout_seconds: 5
    fail_action: warn
  - name: its_own_configuration
    type: command
    when: checks.?how_it_is_started.?stdout.orValue('').matches(' -f */')
    argv: [expr, "${checks.how_it_is_started.stdout.trim()}", ":", '.* -f *\(/[A-Za-z0-9_./@-]*\)']
    expect_exit: [0, 1]
    timeout_seconds: 5
    fail_action: warn
  - name: configuration_is_valid
    type: command
    when: >-
      has(service.haproxy_conf) || service.?unit.orValue('haproxy').startsWith('haproxy') ||
      checks.?its_own_configuration.?stdout.orValue('').startsWith('/') && !checks.how_it_is_started.stdout.matches(' -f .* -f ')
    argv: [haproxy, -c, -q, -f, "${checks.?its_own_configuration.?stdout.orValue('').startsWith('/') ? checks.its_own_configuration.stdout.trim() : params.configuration}"]
    timeout_seconds: 20
    fail_action: escalate
    reason: With a configuration that is wrong HAProxy would not come back.
  - name: its_workers_are_stopped
    type: process
    match: { name: haproxy, state: T, limit: 64 }
    operation: count
    fail_action: warn
  - name: its_runtime_socket_still_does_not_react
    type: command
    when: has(service.haproxy_socket) || service.?unit.orValue('') == 'haproxy.service'
    argv: [socat, "-t${checks.?its_workers_are_stopped.?count.orValue(0) > 0 ? '0.5' : params.patience}", "-T${checks.?its_workers_are_stopped.?count.orValue(0) > 0 ? '0.5' : params.patience}", "EXEC:echo show info!!STDOUT", "UNIX-CONNECT:${params.socket}"]
    expect_exit: [0, 1]
    expect: "!result.stdout.contains('Uptime')"
    timeout_seconds: 6
    fail_action: escalate
    reason: A worker that answers there is alive, and a restart would cut the sessions it serves.
  - name: it_has_room_for_new_clients
    type: command
    when: has(service.health_url)
    argv:
      - awk
      - >-
        BEGIN { url = ARGV[1]; ARGV[1] = ""; port = url ~ /^https/ ? 443 : 80; sub(/^[a-z]+:\/\//, "", url); sub(/[\/?#].*/, "", url);
        if (match(url, /:[0-9]+$/)) port = substr(url, RSTART + 1); port = sprintf(":%04X", port) }
        $4 == "0A" && $2 ~ port "$" { if ($5 !~ /:0+$/) full = 1; else if ($2 ~ /^(0+|0100007F|0+1000000):/) open = 1 }
        END { exit !open || full }
      - ${service.health_url}
      - /proc/net/tcp
      - /proc/net/tcp6
    expect_exit: [0, 1, 2]
    timeout_seconds: 5
    fail_action: warn
  - name: it_still_does_not_answer
    type: command
    when: has(service.health_url)
    argv: [curl, -s, -o, /dev/null, -w, "%{time_connect}", -m, "${checks.?its_workers_are_stopped.?count.orValue(0) > 0 ? '0.5' : params.patience}", "${service.health_url}"]
    expect_exit: [7, 28, 52, 55, 56]
    timeout_seconds: 5
    reason: A proxy that answers again needs nothing.
  - name: its_clients_are_not_turned_away_before_it
    type: condition
    condition: >-
      checks.?it_has_room_for_new_clients.?exit.orValue(1) != 0 || !(checks.?it_still_does_not_answer.?exit.orValue(0) in [7, 28]) ||
      !checks.it_still_does_not_answer.stdout.startsWith('0.000000')
    fail_action: escalate
    reason: It listens and nobody waits there, yet no new connection arrives. A firewall's rule does that, and a restart
      would only end the connections that are left.
  - name: clients_wait_to_be_accepted
    type: command
    when: >-
      checks.?it_still_does_not_answer.?exit.orValue(0) == 28 &&
      checks.?its_workers_are_stopped.?count.orValue(0) == 0
    argv: [ss, --no-header, --listening, --tcp, --numeric, --processes]
    expect: >-
      !result.stdout.contains('"haproxy"') || result.stdout.matches('(?m)^LISTEN +[1-9][0-9]* .*"haproxy"')
    timeout_seconds: 5
    fail_action: escalate
    reason: It accepts whoever comes and lets him wait, so it lives; what is behind it does not answer.
  - name: its_runtime_directory
    type: command
    argv: [test, -e, /run/haproxy]
    expect_exit: [0, 1]
    timeout_seconds: 5
    fail_action: warn
  - name: its_settings_are_those_with_which_it_ran
    type: systemd_unit
    when: has(service.unit) && checks.?its_runtime_directory.?exit.orValue(0) == 0
    unit: ${service.unit}
    expect: result.?changed_config_file.orValue('') == ''
    timeout_seconds: 10
    fail_action: escalate
    reason: Somebody changed them since it last ran well, and it ends right after each start. That they can be read
      does not say that their addresses are this host's.

steps:
  - name: make_its_runtime_directory
    impact: change
    type: command
    when: checks.?its_runtime_directory.?exit.orValue(0) == 1
    argv: [systemd-tmpfiles, --create, --prefix=/run/haproxy]
    timeout_seconds: 30
    fail_action: warn
    reason: Without it HAProxy can't make its sockets; its package declares it, and nothing but the next boot makes it.
  - name: end_stopped_processes
    type: process
    match: { name: haproxy, state: T, limit: 64 }
    operation: signal
    signal: KILL
    grace: 1s
    fail_action: warn
    reason: A stopped worker does not hear that it is to end, and the restart would wait for it.
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 120
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit)"
    argv: ["${service.restart_command}"]
    timeout_seconds: 120
    fail_action: escalate

verification:
  - name: frontends_answer
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 30
    retry_delay: 500ms
    hold: 2s
  - name: processes_run
    type: process
    match: { name: haproxy, limit: 1000 }
    operation: count
    expect: result.count >= 1
    retries: 10
    retry_delay: 500ms
    hold: 2s

no_rollback_reason: A restart can't be undone; if HAProxy does not come back, a person is told.
