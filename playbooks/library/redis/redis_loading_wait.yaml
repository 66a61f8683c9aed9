metadata:
  name: redis_loading_wait
  version: "2.0.0"
  summary: Notify while Redis loads its data, instead of restarting it.
  description: >
    Redis was restarted and is still reading its data set: "LOADING Redis is loading the dataset in memory", clients
    are refused until the RDB or AOF file is read, redis_loading_dump_file is 1. It comes back by itself; restarting
    it would only begin the loading anew. A person may watch how far it is.
  tags: [redis, loading, startup]
  impact: change
  idempotent: true
  services: [redis, valkey]
  aliases: [keydb, dragonfly]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: redis_loading_dump_file, direction: above }
      - { metric: redis.up, direction: below }
      - { metric: health.up, direction: below }
    logs: ["redis is loading the dataset in memory"]
  max_route: escalate
  references: [https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/]

parameters:
  connect: { type: text_list, from: service.redis_connect, default: [], description: The options of redis-cli. }

target: { redis_connect: "${params.connect}" }
diagnose:
  - { name: is_loading, type: condition, condition: "has(facts.redis) && facts.redis.state == 'starting'" }
