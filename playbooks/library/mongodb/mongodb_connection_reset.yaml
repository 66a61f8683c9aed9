metadata:
  name: mongodb_connection_reset
  version: "2.0.0"
  summary: Close all client connections of a MongoDB server that has run out of them.
  description: >
    MongoDB runs out of connections: "connection refused because there are too many open connections", connections
    available fall to nothing, an application leaks its pools and new clients time out. Closes the client connections
    of this server in the kernel, so that drivers open the few they need, and checks that new ones are accepted.
    Nothing is closed while slots are left.
  tags: [mongodb, connections, leak, pool]
  impact: change
  idempotent: true
  proof: tested
  services: [mongodb]
  not_when:
    - mongod is down
    - long running operations hold all connections
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: mongodb_connections, direction: above }
      - { metric: mongodb_ss_connections, direction: above }
    logs:
      - "too many open connections"
      - "connection refused because .*connections"
      - "mongod.*connection limit"
  scope: service
  max_duration: 5m
  references:
    - https://www.mongodb.com/docs/manual/reference/command/serverStatus/#connections
    - https://man7.org/linux/man-pages/man8/ss.8.html

parameters:
  port: { type: integer, from: service.port, default: 27017, min: 1, max: 65535, description: The port for clients. }
  connect:
    type: text
    description: The connection string for mongosh.
    from: >-
      has(service.mongodb_url) ? service.mongodb_url :
      'mongodb://127.0.0.1:' + string(service.port) + '/admin?serverSelectionTimeoutMS=3000'
    default: mongodb://127.0.0.1:27017/admin?serverSelectionTimeoutMS=3000
    pattern: "mongodb(\\+srv)?://[A-Za-z0-9._:/?&=,@%-]+"

diagnose:
  - name: connections_are_exhausted
    type: command
    measures: true
    when: >-
      facts.service.names.exists(name, name.matches('(?i)mongo')) ||
      service.?port.orValue(0) == 27017 || has(service.mongodb_url)
    argv: [mongosh, --quiet, --norc, --json=relaxed, "${params.connect}", --eval, "db.serverStatus().connections"]
    expect_exit: [0, 1]
    expect: >-
      result.exit == 0 ? int(result.stdout.json().available) * 20 < int(result.stdout.json().current) :
      (result.stdout + result.stderr).matches('connection .*closed|ECONNRESET|EPIPE')
    timeout: 7s
    reason: A server without a free connection refuses mongosh too.

pre_execution_checks:
  - use: severity_warrants_action
  - name: connections_are_still_exhausted
    type: command
    argv: [mongosh, --quiet, --norc, --json=relaxed, "${params.connect}", --eval, "db.serverStatus().connections"]
    expect_exit: [0, 1]
    expect: >-
      result.exit == 0 ? int(result.stdout.json().available) * 20 < int(result.stdout.json().current) :
      (result.stdout + result.stderr).matches('connection .*closed|ECONNRESET|EPIPE')
    timeout: 10s
    reason: Any other error, such as a failed login, does not show that the server is full.

steps:
  - name: close_client_connections
    type: command
    argv: [ss, -K, -t, -n, state, established, sport, "=", ":${params.port}"]
    reason: Replica set members reconnect within a heartbeat, and drivers at their next operation.

verification:
  - name: connections_are_available
    type: command
    argv: [mongosh, --quiet, --norc, --json=relaxed, "${params.connect}", --eval, "db.serverStatus().connections"]
    expect: int(result.stdout.json().available) > int(result.stdout.json().current)
    timeout: 10s
    retries: 15
    hold: 2s

no_rollback_reason: A closed connection cannot be restored. Its driver opens a new one.
