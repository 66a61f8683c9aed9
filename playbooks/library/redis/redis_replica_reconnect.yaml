metadata:
  name: redis_replica_reconnect
  version: "2.0.0"
  summary: Close a Redis replica's silent link to its master, so that it reconnects.
  description: >
    A Redis replica has not heard from its master for long and falls behind, though it calls its link up:
    master_last_io_seconds_ago and the replication lag grow, since a firewall or NAT has forgotten the connection. The
    master answers new ones. Closes the dead link, so that the replica connects anew and fetches what it missed.
  tags: [redis, replication, replica, lag, link]
  impact: change
  idempotent: true
  services: [redis, valkey]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
      - { metric: redis_master_last_io_seconds_ago, direction: above }
    logs: ["master_last_io", "replica.*(not heard|silent|behind).* master"]
  max_route: execute
  scope: service
  max_duration: 20m
  proof: proven
  references: [https://redis.io/docs/latest/commands/client-kill/]

parameters:
  connect: { type: text_list, from: service.redis_connect, default: [], description: The options of redis-cli. }
  silent_seconds:
    type: integer
    description: How long the link may be silent. An idle master sends a ping every 10 s by default.
    default: 30
    min: 1

target: { redis_connect: "${params.connect}" }
diagnose:
  - name: link_is_silent
    type: redis_command
    recheck: true
    argv: [INFO, replication]
    expect: result.info.?master_last_io_seconds_ago.orValue(-1) >= params.silent_seconds
    reason: The value is -1 if the link is down.
  - use: redis_is_ready

pre_execution_checks:
  - use: severity_warrants_action
  - name: replica
    type: redis_command
    argv: [INFO, replication]
    expect: result.info.?master_last_io_seconds_ago.orValue(-1) >= params.silent_seconds
  - use: redis_master_has_replica_data
    with: { host: "${checks.replica.info.master_host}", port: "${checks.replica.info.master_port}" }

steps:
  - { name: close_link, type: redis_command, writes: true, argv: [CLIENT, KILL, TYPE, master] }

verification:
  - name: link_is_up
    type: condition
    condition: facts.redis.info.is_master_link_up
    retries: 60
    retry_delay: 2s
    hold: 1s
  - use: check_passes

no_rollback_reason: A closed connection cannot be restored. The replica keeps its data and reconnects.
