metadata:
  name: redis_writes_reach_replica
  version: "2.0.0"
  summary: Escalate when an application writes to a Redis server that has become a replica.
  description: >
    Redis refuses writes with "READONLY You can't write against a read only replica" since it rightly follows another
    server: a failover or a switch-over made that one the master, and an application still writes here. Whoever makes
    this one writable again gets two truths. A person leads the application to the new master.
  tags: [redis, readonly, replica, failover, sentinel]
  impact: change
  idempotent: true
  services: [redis, valkey]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs: ["readonly you can't write against a read.?only replica", "master replication id changed"]
  max_route: escalate
  references: [https://redis.io/docs/latest/operate/oss_and_stack/management/sentinel/]

parameters:
  connect: { type: text_list, from: service.redis_connect, default: [], description: The options of redis-cli. }
  refuses_writes: { obsolete: true }

target: { redis_connect: "${params.connect}" }
diagnose:
  - name: fault_is_not_the_link
    type: redis_command
    when: "!incident.events.exists(e, e.message.matches('(?i)read.?only'))"
    argv: [INFO, replication]
    expect: >-
      result.info.?master_link_status.orValue('') == 'down' || incident.events.exists(e,
      e.kind == 'check_failed' && e.message.matches('(?i)master|repl|link|lag|behind|stale')) ? false : null
  - name: has_been_connected_to_a_master
    type: redis_command
    argv: [INFO, replication]
    expect: result.info.role == 'slave' && result.info.?master_link_down_since_seconds.orValue(0) != -1
