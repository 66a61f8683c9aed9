metadata:
  name: nats_connection_limit
  version: "2.0.0"
  summary: Close the client connections of a server whose connection limit a leak has exhausted.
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
    description: The address on which the server listens for clients.
    from: service.host
    default: 127.0.0.1
    pattern: "[A-Za-z0-9.:_-]+"
  port: { type: integer, from: service.port, default: 4222, min: 1, max: 65535, description: The port for clients. }
  product: { type: text, default: nats, description: The server's product. }
  scheme:
    type: text
    description: How curl connects. `telnet` only reads the greeting, and `gopher` sends `request` first.
    default: telnet
    one_of: [telnet, gopher]
  request: { type: text, default: "", pattern: "[A-Za-z0-9_%]*", description: The path of the URL. }
  refusal: { type: text, default: maximum connections exceeded, description: A pattern for a full server's response. }
  greeting: { type: text, default: "INFO ", description: Text in the response to an accepted client. }

target: { host: "${params.host}", port: "${params.port}" }

diagnose:
  - { use: is_product, with: { product: "${params.product}" } }
  - name: refuses_clients
    type: command
    measures: true
    recheck: true
    when: params.product in facts.service.names
    argv: [curl, -s, -m, "1", "${params.scheme}://${params.host}:${params.port}/${params.request}"]
    # curl exits with 7 if nothing listens, 28 if the connection stays open, and 52, 55 or 56 if the server drops it.
    expect_exit: [0, 7, 28, 52, 55, 56]
    expect: params.scheme == 'gopher' && result.exit in [52, 55, 56] || result.stdout.matches(params.refusal)
    timeout: 3s

pre_execution_checks:
  - use: severity_warrants_action
  - use: connections_are_leaked
  - name: still_refuses_clients
    type: command
    argv: [curl, -s, -m, "1", "${params.scheme}://${params.host}:${params.port}/${params.request}"]
    expect_exit: [0, 28, 52, 55, 56]
    expect: params.scheme == 'gopher' && result.exit in [52, 55, 56] || result.stdout.matches(params.refusal)

steps:
  - name: close_connections
    type: command
    argv: [ss, --kill, --tcp, --numeric, --no-header, state, established, sport, "=", ":${params.port}"]
  - name: restart
    type: service
    when: steps.close_connections.stdout == ''
    operation: restart
    timeout: 100s
    reason: ss lists the sockets that it closed. A kernel without CONFIG_INET_DIAG_DESTROY closes none.

verification:
  - name: accepts_clients
    type: command
    argv: [curl, -s, -m, "1", "${params.scheme}://${params.host}:${params.port}/${params.request}"]
    expect_exit: [0, 28]
    expect: result.stdout.contains(params.greeting) && !result.stdout.matches(params.refusal)
    retries: 10
    retry_delay: 500ms
    hold: 10s
    reason: A leak that continues fills the server again within seconds.

no_rollback_reason: A closed connection cannot be restored. Its client reconnects when it needs to.
