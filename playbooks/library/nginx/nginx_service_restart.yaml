metadata:
  name: nginx_service_restart
  version: "1.7.0"
  description: >
    nginx is gone or hangs: its master process died or was killed, nginx.service has failed, its
    workers are stopped, and its health check gets "connection refused", a reset or no answer in
    time. The configuration on disk is valid. Ends workers that no longer react, restarts nginx by
    its unit or the configured command, and watches until pages are served again.
  tags: [nginx, restart, down, hang, workers]
  impact: routine
  idempotent: true
  proof: proven
  services: [nginx]
  aliases: [openresty, tengine]
  not_when:
    - nginx -t reports an error in the configuration
    - nginx answers with a status of the upstream
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: process.instances, direction: below }
      - { metric: nginx_up, direction: below }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "systemd unit [^ ]+ is down:"
      - "its process is stopped"
      - "health check .*nginx.*fails: (connection refused|connection reset|no answer within)"
      - "unit nginx\\.service failed"
      - "nginx.*(main process exited|killed|is not running)"
      - "worker process [0-9<*>]+ exited on signal"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://nginx.org/en/docs/control.html

parameters:
  configuration:
    type: text
    description: The configuration file.
    from: service.nginx_conf
    default: /etc/nginx/nginx.conf
    pattern: "/[A-Za-z0-9_./@-]+"
  patience:
    type: text
    description: For how many seconds an answer is waited for; a process that was stopped by a signal and goes on answers at once.
    from: "incident.events.exists(e, e.message.contains('its process is stopped by a signal')) ? '0.5' : '2'"
    default: "2"
    pattern: "[0-9.]+"

diagnose:
  - name: it_is_gone_or_hangs
    type: command
    when: has(service.health_url)
    argv: [curl, -s, --http1.1, -H, "Host:", -o, /dev/null, -m, "${params.patience == '0.5' ? '0.5' : '1'}", "${service.health_url}"]
    expect_exit: [7, 28, 52, 55, 56]
    expect: result.exit in [7, 28] || !incident.events.exists(e, e.message.contains('worker_connections are not enough'))
    timeout: 3500ms
    reason: A request that names no host is refused by nginx itself, at once, also while its upstream hangs. An nginx that
      does so needs no restart, nor one that hangs up for lack of slots.
  - name: probe_configuration_is_valid
    type: command
    when: >-
      (has(service.nginx_conf) || service.?unit.orValue('nginx').startsWith('nginx')) &&
      !incident.events.exists(e, e.message.matches('(?i)/(client_body|body|proxy|fastcgi|scgi|uwsgi|[a-z_]+_temp)/.*permission denied'))
    reason: The test gives its temporary directories back to its workers, which is a repair and no look.
    argv: [nginx, -t, -q, -c, "${params.configuration}"]
    timeout: 3500ms
  - name: probe_nobody_stopped_it_on_purpose
    type: command
    weight: weak
    when: has(service.unit)
    argv: [systemctl, show, "--property=ActiveState,UnitFileState", --, "${service.unit}"]
    expect: "!result.stdout.contains('ActiveState=inactive') ? true : result.stdout.contains('UnitFileState=masked') ? false : result.stdout.contains('UnitFileState=disabled') ? null : true"
  - name: a_unit_of_another_name_starts_nginx
    type: command
    when: has(service.unit) && !service.unit.startsWith('nginx')
    argv: [systemctl, show, --property=ExecStart, --value, --, "${service.unit}"]
    expect: >-
      result.stdout.matches('path=[^ ]*/nginx ') ? true : result.stdout.trim() == '' ||
      (result.stdout + service.?software.orValue('')).contains('nginx') ? null : false
    reason: So it is nginx itself that is gone, whatever its unit is called.
  - name: a_restart_is_not_in_vain
    type: command
    argv: [awk, "NR == 1 { n = $1 } NR == 2 { exit n * 100 < $1 * 95 }", /proc/sys/net/netfilter/nf_conntrack_count, /proc/sys/net/netfilter/nf_conntrack_max]
    expect_exit: [0, 1, 2]
    expect: "result.exit == 0 || incident.events.exists(e, e.message.matches('(?i)mkdir[(][)] .*failed.*no such file')) ? false : null"
    reason: A full table of tracked connections lets no new one through, to whomever it goes; and without the place for
      its temporary files nginx does not start.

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
  # A unit of its own may have a configuration of its own, and says so where it starts nginx.
  - name: how_it_is_started
    type: command
    when: has(service.unit) && !has(service.nginx_conf)
    argv: [systemctl, show, --property=ExecStart, --value, --, "${service.unit}"]
    timeout_seconds: 5
    fail_action: warn
  - name: its_own_configuration
    type: command
    when: checks.?how_it_is_started.?stdout.orValue('').matches(' -c */')
    argv: [expr, "${checks.how_it_is_started.stdout.trim()}", ":", '.* -c *\(/[A-Za-z0-9_./@-]*\)']
    expect_exit: [0, 1]
    timeout_seconds: 5
    fail_action: warn
  - name: configuration_is_valid
    type: command
    when: >-
      has(service.nginx_conf) || service.?unit.orValue('nginx').startsWith('nginx') ||
      checks.?its_own_configuration.?stdout.orValue('').startsWith('/') && !checks.how_it_is_started.stdout.matches(' -c .* -c ')
    argv: [nginx, -t, -q, -c, "${checks.?its_own_configuration.?stdout.orValue('').startsWith('/') ? checks.its_own_configuration.stdout.trim() : params.configuration}"]
    timeout_seconds: 20
    fail_action: escalate
    reason: With a configuration that is wrong nginx would not come back, and what still runs would be lost.
  - name: its_workers_are_stopped
    type: process
    match: { name: nginx, state: T, limit: 256 }
    operation: count
    fail_action: warn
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
    argv: [curl, -s, --http1.1, -H, "Host:", -o, /dev/null, -w, "%{time_connect}", -m, "${checks.?its_workers_are_stopped.?count.orValue(0) > 0 ? '0.5' : params.patience}", "${service.health_url}"]
    expect_exit: [7, 28, 52, 55, 56]
    timeout_seconds: 5
    reason: An nginx that refuses a request without a host is alive; where its pages hang, their upstream does.
  - name: its_clients_are_not_turned_away_before_it
    type: condition
    condition: >-
      checks.?it_has_room_for_new_clients.?exit.orValue(1) != 0 || !(checks.?it_still_does_not_answer.?exit.orValue(0) in [7, 28]) ||
      !checks.it_still_does_not_answer.stdout.startsWith('0.000000')
    fail_action: escalate
    reason: It listens and nobody waits there, yet no new connection arrives. A firewall's rule does that, and a restart
      would only end the connections that are left.
  - name: new_connections_are_let_through
    type: command
    argv: [awk, "NR == 1 { n = $1 } NR == 2 { exit n * 100 < $1 * 95 }", /proc/sys/net/netfilter/nf_conntrack_count, /proc/sys/net/netfilter/nf_conntrack_max]
    expect_exit: [1, 2]
    timeout_seconds: 5
    fail_action: escalate
    reason: A full table of tracked connections turns new ones away; a restart would end the old ones as well.

steps:
  - name: end_stopped_processes
    type: process
    match: { name: nginx, state: T, limit: 256 }
    operation: signal
    signal: KILL
    grace: 1s
    fail_action: warn
    reason: A stopped process does not hear that it is to end, and the restart would wait for it.
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 60
    fail_action: warn
    reason: What may have kept it down is looked at next.
  # An nginx that was killed leaves its Unix sockets behind, and the next one does not start for them.
  - name: a_socket_is_in_its_way
    type: command
    when: has(service.unit)
    argv: [journalctl, --unit, "${service.unit}", --lines=1, --since=-1min, '--grep=^nginx: \[emerg\] bind\(\) to unix:/\S+ failed \(98', --output=cat, --quiet, --no-pager]
    expect_exit: [0, 1]
    timeout_seconds: 10
    fail_action: warn
  - name: the_socket
    type: command
    when: steps.?a_socket_is_in_its_way.?stdout.orValue('') != ''
    argv: [expr, "${steps.a_socket_is_in_its_way.stdout.trim()}", ":", 'nginx: \[emerg\] bind() to unix:\(/[A-Za-z0-9_./@-]*\) failed (98']
    expect_exit: [0, 1]
    timeout_seconds: 5
    fail_action: warn
  - name: who_listens_there
    type: command
    when: steps.?the_socket.?stdout.orValue('').startsWith('/')
    argv: [ss, -H, -l, -x, src, "${steps.the_socket.stdout.trim()}"]
    timeout_seconds: 5
    fail_action: escalate
  - name: nobody_answers_there
    type: command
    when: steps.?who_listens_there.?stdout.orValue('somebody') == ''
    argv: [curl, -s, -o, /dev/null, -m, "2", --unix-socket, "${steps.the_socket.stdout.trim()}", "http://localhost/"]
    expect_exit: 7
    timeout_seconds: 5
    fail_action: escalate
    reason: Whoever listens there from within a container is not listed on the host.
  - name: remove_the_stale_socket
    impact: change
    type: command
    when: steps.?nobody_answers_there.?exit.orValue(0) == 7
    argv: [find, "${steps.the_socket.stdout.trim()}", -maxdepth, "0", -type, s, -delete]
    timeout_seconds: 5
    fail_action: escalate
  - name: restart_it_without_the_socket
    type: systemd_unit
    when: steps.?nobody_answers_there.?exit.orValue(0) == 7
    unit: ${service.unit}
    operation: restart
    timeout_seconds: 60
    fail_action: escalate
  - name: its_unit_is_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
    timeout_seconds: 10
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit)"
    argv: ["${service.restart_command}"]
    timeout_seconds: 60
    fail_action: escalate

verification:
  - name: pages_are_served
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 2s
  - name: processes_run
    type: process
    match: { name: nginx, limit: 1000 }
    operation: count
    expect: result.count >= 1
    retries: 10
    retry_delay: 500ms
    hold: 2s

no_rollback_reason: A restart can't be undone; if nginx does not come back, a person is told.
