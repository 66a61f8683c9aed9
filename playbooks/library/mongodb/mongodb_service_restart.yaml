metadata:
  name: mongodb_service_restart
  version: "2.0.0"
  alias_of: service_restart
  summary: Start a MongoDB server that crashed.
  description: >
    MongoDB is down: mongod was killed, crashed or did not start after a reboot, connection refused on port 27017,
    "MongoNetworkError: connect ECONNREFUSED", "server selection timeout", mongodb_up is 0. Starts mongod again by
    its unit or command and waits until it answers a ping and, in a replica set, is PRIMARY or SECONDARY again.
  tags: [mongodb, restart, crash, down]
  remedy: other
  proof: proven
  services: [mongodb]
  not_when:
    - WiredTiger metadata corruption
    - disk is full of database files
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: check.state, direction: above }
      - { metric: mongodb_up, direction: below }
    events:
      - { kind: unit_failed, unit: "*mongod*", result: [signal, exit-code, core-dump] }
      - { kind: health_check_failed, service: "mongo*", cause: [refused, timeout, process_gone, process_zombie] }
    logs:
      - "MongoNetworkError"
      - "server selection (timeout|error)"
      - "mongod.*main process exited"
  max_duration: 5m
  references:
    - https://www.mongodb.com/docs/manual/tutorial/manage-mongodb-processes/
    - https://www.mongodb.com/docs/manual/reference/command/ping/

parameters:
  causes: { default: [crashed, stopped] }
  starts_slowly: { default: true }
  host: { type: text, from: service.host, default: "", pattern: "[A-Za-z0-9.:_-]*", description: Its address. }
  port: { type: integer, from: service.port, default: 0, min: 0, max: 65535, description: "Its port, or 0 if unknown." }
  connect:
    type: text
    description: The URL at which mongosh reaches the server.
    from: >-
      has(service.mongodb_url) ? service.mongodb_url :
      'mongodb://127.0.0.1:' + string(service.port) + '/admin?serverSelectionTimeoutMS=3000'
    default: mongodb://127.0.0.1:27017/admin?serverSelectionTimeoutMS=3000
    pattern: "mongodb(\\+srv)?://[A-Za-z0-9._:/?&=,@%-]+"

target:
  host: ${params.host}
  port: "${params.port > 0 ? params.port : null}"

diagnose:
  - use: is_product
    with: { product: mongodb }

pre_execution_checks:
  - use: server_has_exited

verification:
  - name: is_primary_or_secondary
    type: command
    argv: [mongosh, --quiet, --norc, "${params.connect}", --eval, "db.hello()"]
    expect: "result.stdout.matches('(isWritablePrimary|secondary): true')"
    timeout: 10s
    retries: 30
    retry_delay: 2s
