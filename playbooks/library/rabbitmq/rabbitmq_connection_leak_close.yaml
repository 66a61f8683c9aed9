metadata:
  name: rabbitmq_connection_leak_close
  version: "2.0.0"
  summary: Close the RabbitMQ connections of a user or virtual host that leaks them.
  description: >
    RabbitMQ refuses new connections because clients leak theirs: "access to vhost refused for user: connection limit
    is reached", rabbitmq_connections grows without end, file descriptors or sockets of the node run out, and many
    connections have no channel open. Closes the connections of the user that leaks them where one is configured, else
    those of the virtual host; living clients connect anew and unacknowledged messages are delivered again.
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
  vhost: { type: text, from: service.vhost, default: /, pattern: "[A-Za-z0-9/._-]+", description: The virtual host. }
  user:
    type: text
    description: The user who leaks connections. If it is empty, all connections of the virtual host are closed.
    from: service.rabbitmq_leaking_user
    default: ""
    pattern: "[A-Za-z0-9._@-]{0,100}"

diagnose:
  - name: many_connections_have_no_channel
    type: command
    measures: true
    argv: [rabbitmqctl, -q, list_connections, channels, --no-table-headers]
    expect: result.stdout.matches('(?m)(^0$\\s*){5}')
    timeout: 7s

pre_execution_checks:
  - use: severity_warrants_action
  - name: connections_still_have_no_channel
    type: command
    argv: [rabbitmqctl, -q, list_connections, channels, --no-table-headers]
    expect: result.stdout.matches('(?m)(^0$\\s*){5}')
    fail_action: escalate
    reason: Connections that are in use are not a leak. The limit is too low for the load.

steps:
  - name: close_user_connections
    type: command
    when: params.user != ''
    argv: [rabbitmqctl, -q, close_all_user_connections, "${params.user}", "connection limit reached, closed by hale"]
    timeout: 60s
  - name: close_vhost_connections
    type: command
    when: params.user == ''
    argv: [rabbitmqctl, -q, close_all_connections, --vhost, "${params.vhost}", --per-connection-delay, "10",
      "connection limit reached, closed by hale"]
    timeout: 3m

verification:
  - name: leaked_connections_are_closed
    type: command
    argv: [rabbitmqctl, -q, list_connections, channels, --no-table-headers]
    expect: "!result.stdout.matches('(?m)(^0$\\\\s*){5}')"
    retries: 60
    retry_delay: 500ms
    hold: 2s
    reason: The broker waits 30 s for a client to confirm that its connection is closed.
  - name: broker_accepts_connections
    type: command
    argv: [rabbitmq-diagnostics, -q, check_port_connectivity]
    retries: 3

no_rollback_reason: A closed connection cannot be restored. Its client opens a new one.
