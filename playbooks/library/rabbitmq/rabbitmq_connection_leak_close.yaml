metadata:
  name: rabbitmq_connection_leak_close
  version: "1.0.2"
  description: >
    RabbitMQ refuses new connections because clients leak theirs: "access to vhost refused for
    user: connection limit is reached", rabbitmq_connections grows without end, file descriptors
    or sockets of the node run out, and many connections have no channel open. Closes the
    connections of the user that leaks them where one is configured, else those of the virtual
    host; living clients connect anew and unacknowledged messages are delivered again.
  tags: [rabbitmq, connections, leak, limit]
  impact: change
  idempotent: true
  services: [rabbitmq]
  not_when:
    - memory resource limit alarm
    - authentication failed for user
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: rabbitmq_connections, direction: above }
      - { metric: rabbitmq_connectionsTotal, direction: above }
      - { metric: rabbitmq_process_open_tcp_sockets, direction: above }
    logs:
      - "connection limit \\([0-9<*>]+\\) is reached"
      - "access to vhost .* refused for user .*limit"
      - "file descriptor limit alarm set"
      - "rabbitmq.*connection.?limit"
  max_route: execute
  scope: service
  max_duration: 5m
  proof: proven
  references:
    - https://www.rabbitmq.com/docs/connections
    - https://www.rabbitmq.com/docs/vhosts#limits

parameters:
  vhost:
    type: text
    description: The virtual host.
    from: service.vhost
    default: "/"
    pattern: "[A-Za-z0-9/._-]+"
  user:
    type: text
    description: The user whose connections pile up. Empty, those of the virtual host are closed.
    from: service.rabbitmq_leaking_user
    default: ""
    pattern: "[A-Za-z0-9._@-]{0,100}"

diagnose:
  - name: many_connections_without_a_channel
    measures: true
    type: command
    argv: [rabbitmqctl, -q, list_connections, user, channels, --no-table-headers]
    expect: "result.stdout.matches('(?:[^\\n]*\\t0(?:\\n|$)){5}')"
    timeout: 7s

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
    condition: "incident.severity in ['warning', 'critical']"
  - name: many_connections_without_a_channel_now
    type: command
    argv: [rabbitmqctl, -q, list_connections, user, channels, --no-table-headers]
    expect: "result.stdout.matches('(?:[^\\n]*\\t0(?:\\n|$)[^\\n]*){5}')"
    timeout_seconds: 30
    fail_action: escalate
    reason: Connections that are all in use are no leak; the limit is too low, or the load too high.

steps:
  - name: close_those_of_the_user
    type: command
    when: params.user != ''
    argv: [rabbitmqctl, -q, close_all_user_connections, "${params.user}", "connection limit reached, closed by hale"]
    timeout_seconds: 60
    fail_action: escalate
  - name: close_those_of_the_vhost
    type: command
    when: params.user == ''
    argv: [rabbitmqctl, -q, close_all_connections, --vhost, "${params.vhost}", --per-connection-delay, "10", "connection limit reached, closed by hale"]
    timeout: 3m
    fail_action: escalate

verification:
  - name: the_idle_ones_are_gone
    type: command
    argv: [rabbitmqctl, -q, list_connections, user, channels, --no-table-headers]
    expect: "!result.stdout.matches('(?:[^\\n]*\\t0(?:\\n|$)[^\\n]*){5}')"
    timeout_seconds: 30
    retries: 60
    retry_delay: 500ms
    hold: 2s
    reason: The broker waits half a minute for the answer of a client that has forgotten its connection.
  - name: it_takes_connections
    type: command
    argv: [rabbitmq-diagnostics, -q, check_port_connectivity]
    timeout_seconds: 30
    retries: 3
    retry_delay: 1s

no_rollback_reason: A closed connection is opened anew by its client when it needs one.
