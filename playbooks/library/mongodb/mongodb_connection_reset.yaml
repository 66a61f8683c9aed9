metadata:
  name: mongodb_connection_reset
  version: "1.0.1"
  description: >
    MongoDB runs out of connections: "connection refused because there are too many open
    connections", connections available fall to nothing, an application leaks its pools and new
    clients time out. Closes the client connections of this server in the kernel, so that
    drivers open the few they need, and checks that new ones are accepted. Nothing is closed
    while slots are left.
  tags: [mongodb, connections, leak, pool]
  impact: change
  idempotent: true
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
  port:
    type: integer
    description: The port for clients.
    from: service.port
    default: 27017
    min: 1
    max: 65535
  connect:
    type: text
    description: How mongosh reaches the server.
    from: service.mongodb_url
    default: mongodb://127.0.0.1:27017/admin?serverSelectionTimeoutMS=3000
    pattern: "mongodb(\\+srv)?://[A-Za-z0-9._:/?&=,@%-]+"

diagnose:
  - name: no_slot_is_left
    type: command
    when: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(mongo)') || service.?port.orValue(0) == 27017 || has(service.mongo_connect)"
    argv: [mongosh, --quiet, --norc, "${params.connect}", --eval, "const c = db.serverStatus().connections; c.available * 20 < c.current ? 'full' : 'room'"]
    expect_exit: [0, 1]
    expect: "!result.stdout.contains('room')"
    timeout: 3500ms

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
  - name: no_slot_is_left_now
    type: command
    argv: [mongosh, --quiet, --norc, "${params.connect}", --eval, "const c = db.serverStatus().connections; c.available * 20 < c.current ? 'full' : 'room'"]
    expect_exit: [0, 1]
    expect: "!result.stdout.contains('room')"
    timeout_seconds: 10
    reason: While new clients are served, nobody is cut off.

steps:
  - name: close_its_client_connections
    type: command
    argv: [ss, -K, -t, -n, state, established, sport, "=", ":${params.port}"]
    timeout_seconds: 20
    fail_action: escalate
    reason: Members of a replica set come back within a heartbeat, drivers with their next operation.

verification:
  - name: slots_are_free
    type: command
    argv: [mongosh, --quiet, --norc, "${params.connect}", --eval, "const c = db.serverStatus().connections; c.available > c.current ? 'room' : 'full'"]
    expect: result.stdout.contains('room')
    timeout_seconds: 10
    retries: 15
    retry_delay: 1s
    hold: 2s

no_rollback_reason: A closed connection is opened anew by its driver when it needs one.
