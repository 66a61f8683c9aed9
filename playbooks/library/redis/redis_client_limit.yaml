metadata:
  name: redis_client_limit
  version: "2.0.0"
  summary: Close leaked Redis connections, and double maxclients if few slots become free.
  description: >
    Redis has too many clients: connected clients are close to maxclients, idle connections leak,
    new ones are rejected with "max number of clients reached" and rejected connections rise.
    Lets Redis close the clients that have been idle for too long, then switches its idle timeout
    back; subscribers and replicas are not touched. Where that leaves little room, doubles maxclients
    until its next start. Only where every slot is taken for so long that
    not even redis-cli gets in, all its connections are closed, and living clients connect anew.
  tags: [redis, clients, connections, leak]
  impact: change
  idempotent: true
  services: [redis, valkey]
  aliases: [keydb, dragonfly]
  not_when:
    - Redis is loading the dataset in memory
    - busy running a script
  signature:
    series:
      - { metric: redis.connected_clients, direction: above }
      - { metric: redis.rejected_connections, direction: above }
      - { metric: check.state, direction: above }
      - { metric: redis_connected_clients, direction: above }
      - { metric: redis_rejected_connections_total, direction: above }
    logs:
      - "max number of clients reached"
  max_route: execute
  scope: service
  max_duration: 20m
  proof: proven
  references:
    - https://redis.io/docs/latest/develop/reference/clients/

parameters:
  connect: { type: text_list, from: service.redis_connect, default: [], description: The options of redis-cli. }
  port: { type: integer, from: service.port, default: 6379, min: 1, max: 65535, description: The server's port. }
  idle_seconds: { type: integer, default: 300, min: 1, max: 86400, description: Clients idle for longer are closed. }
  usual_timeout:
    type: integer
    description: The server's `timeout` afterwards. With 0, it gets its previous value.
    default: 0
    min: 0
    max: 86400
  most_clients: { type: integer, default: 20000, min: 1, max: 1000000, description: The highest maxclients to set. }
  how_full: { obsolete: true }

target: { port: "${params.port}", redis_connect: "${params.connect}" }

diagnose:
  - name: refuses_clients
    type: condition
    recheck: true
    when: has(facts.redis) && facts.redis.state != 'ready'
    condition: facts.redis.is_target && facts.redis.state == 'full'
  - name: slots_run_out
    type: redis_command
    recheck: true
    when: has(facts.redis) && facts.redis.state == 'ready'
    argv: [INFO]
    expect: >-
      result.info.connected_clients * 100 >= result.info.maxclients *
      (result.info.rejected_connections > 0 || incident.events.exists(e, e.kind == 'check_failed') ? 80 : 95)

pre_execution_checks:
  - use: severity_warrants_action
  - name: server_is_known
    type: condition
    condition: facts.redis.is_target && (has(service.port) || has(service.redis_connect) || facts.port.is_own)
    fail_action: escalate
    reason: The server on the default port may be another one. Configure the service's `port`.
  - { use: connections_are_leaked, when: facts.redis.state == 'full' }
  - name: server
    type: value
    values: { is_full: facts.redis.state == 'full' }
    expect: facts.redis.state in ['ready', 'full']
    fail_action: escalate
  - name: blocked_clients
    type: metric_check
    when: checks.server.is_full
    series: redis.blocked_clients
    condition: value >= 0.0
    max_age: 1h
    fail_action: warn
    reason: A full server cannot be queried, so this is the last reading, if there is a sensor.
  - name: clients_are_not_waiting_for_work
    type: condition
    when: checks.server.is_full
    condition: double(checks.?blocked_clients.?value.orValue(0.0)) == 0.0
    fail_action: escalate
    reason: Workers that wait for a job are silent, but have not leaked, and would be disconnected too.

steps:
  - name: close_all_connections
    type: command
    when: checks.server.is_full
    argv: [ss, --kill, --tcp, --numeric, state, established, sport, "=", ":${params.port}"]
    reason: A full server accepts no command, and a restart would cost more.
  - name: lower_timeout
    type: redis_command
    when: "!checks.server.is_full"
    writes: true
    argv: [CONFIG, SET, timeout, "${params.idle_seconds}"]
  - { name: let_idle_clients_expire, type: wait, when: "!checks.server.is_full", duration: 3s }
  - name: restore_timeout
    type: redis_command
    when: "!checks.server.is_full"
    writes: true
    argv: [CONFIG, SET, timeout,
      "${params.usual_timeout > 0 ? params.usual_timeout : int(steps.lower_timeout.previous)}"]
    retries: 10
  - { name: clients, type: redis_command, argv: [INFO, clients], retries: 5 }
  - name: raise_limit
    type: redis_command
    when: >-
      steps.clients.info.connected_clients * 4 >= steps.clients.info.maxclients * 3 &&
      steps.clients.info.maxclients < params.most_clients
    writes: true
    argv: [CONFIG, SET, maxclients, "${min([steps.clients.info.maxclients * 2, params.most_clients])}"]

verification:
  - name: has_free_slots
    type: redis_command
    argv: [INFO, clients]
    expect: result.info.connected_clients * 10 < result.info.maxclients * 9
    retries: 5
    hold: 2s
  - { name: accepts_clients, type: condition, condition: facts.redis.state == 'ready', retries: 5, hold: 2s }
  - { use: check_passes, retry_delay: 5s }

no_rollback_reason: Closed connections cannot be restored; their clients reconnect. The settings are rolled back.
