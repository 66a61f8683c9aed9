metadata:
  name: nats_connection_limit
  version: "1.1.0"
  description: >
    NATS has no connection left: "maximum connections exceeded" is logged, clients are turned
    away right after they connect, connections in varz have reached max_connections because a
    client leaks them. Closes the server's client connections in the kernel, so that living
    clients connect anew and leaked ones are gone; restarts the server only where that is not
    possible.
  tags: [nats, connections, leak, limit]
  impact: change
  idempotent: true
  services: [nats]
  not_when:
    - the process has crashed
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: health.up, direction: below }
      - { metric: gnatsd_varz_connections, direction: above }
      - { metric: nats_varz_connections, direction: above }
    logs:
      - "maximum connections exceeded"
      - "nats.*(too many|max(imum)?) (active )?connections"
  max_route: execute
  scope: service
  max_duration: 5m
  proof: proven
  references:
    - https://docs.nats.io/running-a-nats-service/configuration#connectivity
    - https://man7.org/linux/man-pages/man8/ss.8.html

parameters:
  host:
    type: text
    description: Where the server listens for clients.
    from: service.host
    default: 127.0.0.1
    pattern: "[A-Za-z0-9.:_-]+"
  port:
    type: integer
    description: The port for clients.
    from: service.port
    default: 4222
    min: 1
    max: 65535

diagnose:
  - name: new_clients_are_turned_away
    measures: true
    type: command
    when: "!has(service.port) || (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(nats)') || service.?port.orValue(0) == 4222"
    argv: [curl, -s, -m, "1", "telnet://${params.host}:${params.port}"]
    expect_exit: [0, 1, 7, 8, 28, 52, 56]
    expect: result.stdout.contains('maximum connections exceeded')
    timeout_seconds: 3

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
  - name: new_clients_are_turned_away_now
    type: command
    argv: [curl, -s, -m, "1", "telnet://${params.host}:${params.port}"]
    expect_exit: [0, 1, 7, 8, 28, 52, 56]
    expect: result.stdout.contains('maximum connections exceeded')
    timeout_seconds: 5
    reason: While a new client is served, nobody is cut off.
  # To close all connections helps against a leak; a crowd comes back at once, and has lost what it was at.
  - name: no_crowd_is_at_work
    type: command
    argv: [ss, -t, -n, -H, -i, -O, state, established, sport, "=", ":${params.port}"]
    expect: "!result.stdout.matches('(lastrcv:[0-9]{1,3} [^\\n]*\\n[^\\n]*){10}')"
    timeout_seconds: 5
    fail_action: wait
    max_wait_seconds: 4
    reason: Ten clients in a row have said something within the last second; most of a leak's are silent.

steps:
  - name: close_its_connections
    type: command
    argv: [ss, -K, -t, -n, state, established, sport, "=", ":${params.port}"]
    timeout_seconds: 20
    fail_action: warn
    reason: The sockets of the server's side; its clients see a reset and connect anew. Kernels
      without CONFIG_INET_DIAG_DESTROY close nothing.
  - name: look_again
    type: command
    argv: [curl, -s, -m, "0.3", "telnet://${params.host}:${params.port}"]
    expect_exit: [0, 1, 7, 8, 28, 52, 56]
    expect: "!result.stdout.contains('maximum connections exceeded')"
    timeout_seconds: 5
    retries: 5
    retry_delay: 200ms
    fail_action: warn
    reason: It takes a moment until the server has noticed.
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit) && steps.look_again.stdout.contains('maximum connections exceeded')
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 100
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit) && has(service.restart_command) && steps.look_again.stdout.contains('maximum connections exceeded')"
    argv: ["${service.restart_command}"]
    timeout_seconds: 100
    fail_action: escalate

verification:
  - name: a_new_client_is_served
    type: command
    argv: [curl, -s, -m, "0.3", "telnet://${params.host}:${params.port}"]
    expect_exit: [0, 1, 8, 28, 52, 56]
    expect: "result.stdout.contains('INFO {') && !result.stdout.contains('maximum connections')"
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 4s
    reason: A leak that goes on fills it again within seconds.

no_rollback_reason: A closed connection is opened anew by its client when it needs one.
