metadata:
  name: haproxy_connections_release
  version: "1.2.0"
  description: >
    HAProxy holds as many connections as maxconn allows, and others keep theirs without using them:
    its health check gets no answer within its time, new clients wait in the listen queue, though
    HAProxy lives and its runtime socket reacts. Reloads HAProxy gracefully: a new worker takes the
    clients that wait, the old one keeps the connections it has until they end.
  tags: [haproxy, maxconn, connections, leak, idle]
  impact: routine
  idempotent: true
  proof: proven
  services: [haproxy]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: check.state, direction: above }
      - { metric: haproxy_process_current_connections, direction: above }
      - { metric: haproxy_frontend_current_sessions, direction: above }
    logs:
      - "health check .*haproxy.*fails: no answer within"
  max_route: execute
  scope: service
  max_duration: 2m
  references:
    - https://docs.haproxy.org/2.6/management.html#4
    - https://docs.haproxy.org/2.6/management.html#9.3

parameters:
  configuration:
    type: text
    description: The configuration file or directory.
    from: service.haproxy_conf
    default: /etc/haproxy/haproxy.cfg
    pattern: "/[A-Za-z0-9_./@-]+"
  socket:
    type: text
    description: The runtime socket, which is only read from.
    from: service.haproxy_socket
    default: /run/haproxy/admin.sock
    pattern: "/[A-Za-z0-9_./@-]+"
  pid_file:
    type: text
    description: The file that is written whenever HAProxy reads its configuration.
    from: service.pid_file
    default: /run/haproxy.pid
    pattern: "/[A-Za-z0-9_./@-]+"

diagnose:
  - name: clients_wait_to_be_accepted
    measures: true
    recheck: true
    type: command
    argv: [ss, -H, -l, -t, -n, -p]
    expect: "result.stdout.matches('(?m)^LISTEN +[1-9][0-9]* .*\"haproxy\"')"
    reason: Who has room accepts them at once.
  - name: its_runtime_socket_reacts
    type: command
    argv: [socat, -t1, -T1, "EXEC:echo show info!!STDOUT", "UNIX-CONNECT:${params.socket}"]
    expect_exit: [0, 1]
    expect: result.stdout.contains('Uptime')
    timeout: 3500ms
    reason: A worker that hangs has to be restarted.
  - name: its_limit_is_not_the_trouble
    type: command
    argv: [find, /, -maxdepth, "0", -exec, socat, -t1, -T1, "EXEC:echo show stat!!STDOUT", "UNIX-CONNECT:${params.socket}", ";", ",",
      -exec, ss, -t, -n, -H, -p, -i, -O, state, established, sport, lt, ":32768", ";"]
    expect_exit: [0, 1]
    expect: >-
      (result.stdout.matches('(?m)^[^,]*,FRONTEND,([^,]*,){31}([0-9],([^,]*,){12}[0-9]{2}|[0-9]{2},([^,]*,){12}[0-9]{3})') ||
      result.stdout.matches('(?s)("haproxy"[^\\n]* data_segs_in:([2-9]|[0-9]{2,}) [^\\n]*lastrcv:[0-9]{1,4} .*?){10}') ||
      incident.events.exists(e, e.message.matches('(?i)^check [a-z0-9_.-]+ fails: ') && e.message.matches('(?i)sessions|connections|maxconn'))) ? false : null
    timeout: 3500ms
    reason: Clients that use the connections they keep fill a new worker as well; haproxy_maxconn_raise is for them.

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
  - name: its_unit_and_socket_are_known
    type: condition
    condition: has(service.unit) && (has(service.haproxy_socket) || service.unit == 'haproxy.service')
    fail_action: escalate
    reason: Configure `unit` and `haproxy_socket` of this service.
  - name: its_limit_is_not_to_be_raised
    type: condition
    condition: "!has(service.haproxy_maxconn_raised)"
    reason: Where somebody has said to what the limit may be raised, that is done instead.
  - name: configuration_is_valid
    type: command
    argv: [haproxy, -c, -q, -f, "${params.configuration}"]
    timeout_seconds: 20
    fail_action: escalate
    reason: HAProxy keeps the old configuration if the new one is wrong, but a person should know.
  - name: its_configuration_is_the_one_in_use
    type: command
    argv: [find, "${params.configuration}", -newer, "${params.pid_file}"]
    expect: result.stdout == ''
    timeout_seconds: 10
    fail_action: escalate
    reason: A reload would put in force what somebody has edited and not yet loaded.
  - name: few_old_workers_are_left
    type: process
    match: { name: haproxy, limit: 1000 }
    operation: count
    expect: result.count <= 10
    fail_action: escalate
    reason: Each reload leaves a worker behind for as long as its clients stay; after many the leak itself has to be found.
  - name: clients_still_wait
    type: command
    argv: [ss, -H, -l, -t, -n, -p]
    expect: "result.stdout.matches('(?m)^LISTEN +[1-9][0-9]* .*\"haproxy\"')"
    timeout_seconds: 5
    reason: Where everybody is accepted again nothing is to be done.
  # With twice as many connections a crowd would ask twice as much of the servers behind.
  - name: no_crowd_is_at_work
    type: command
    argv: [socat, -t1, -T1, "EXEC:echo show stat!!STDOUT", "UNIX-CONNECT:${params.socket}"]
    expect: "result.stdout.contains(',FRONTEND,') && !result.stdout.matches('(?m)^[^,]*,FRONTEND,([^,]*,){44}[0-9]{2}')"
    timeout_seconds: 5
    fail_action: wait
    max_wait_seconds: 4
    reason: Ten requests a second on one frontend are no idle connections.

steps:
  - name: reload_gracefully
    type: systemd_unit
    unit: ${service.unit}
    operation: reload
    timeout_seconds: 60
    fail_action: escalate

verification:
  - name: its_unit_is_active
    type: systemd_unit
    unit: ${service.unit}
    expect_state: active
    retries: 10
    retry_delay: 500ms
  - name: new_clients_are_served
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 3
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: nobody_waits_to_be_accepted
    type: command
    argv: [ss, -H, -l, -t, -n, -p]
    expect: "!result.stdout.matches('(?m)^LISTEN +[1-9][0-9]* .*\"haproxy\"')"
    timeout_seconds: 5
    retries: 10
    retry_delay: 500ms
    hold: 2s

no_rollback_reason: A reload ends no connection; HAProxy keeps its running configuration if the one on disk is wrong.
