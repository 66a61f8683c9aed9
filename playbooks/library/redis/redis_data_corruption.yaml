metadata:
  name: redis_data_corruption
  version: "2.0.0"
  summary: Escalate when Redis cannot load its damaged data files.
  description: >
    Redis finds its saved data damaged and does not start: "Bad file format reading the append only file",
    "Unrecoverable error reading the append only file", "Short read or OOM loading DB", "Wrong signature trying to
    load DB from file", "Wrong RDB checksum", "Internal error in RDB reading". A repair cuts off everything behind the
    first bad place, and a start with an empty data set would overwrite what is left: the files are left as they are,
    and a person decides about a copy, a replica or a repair.
  tags: [redis, corruption, aof, rdb, data-loss]
  impact: change
  idempotent: true
  services: [redis, valkey]
  aliases: [keydb]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: redis.up, direction: below }
      - { metric: log.errors, direction: above }
    logs:
      - "(bad file format|unrecoverable error) reading the append only file"
      - "short read or OOM loading DB"
      - "wrong (signature trying to load|RDB checksum)"
      - "internal error in RDB reading"
      - "redis-check-(aof|rdb)"
  max_route: escalate
  references: [https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/]

diagnose:
  - name: has_more_damage_than_trailing_zeros
    type: inspect
    source: lines
    path:
      - ${service.?data_dir.orValue('/var/lib/redis')}/*.aof
      - ${service.?data_dir.orValue('/var/lib/redis')}/*/*.incr.aof
    tail: 1MiB
    pattern: '\x00{16}$'
    select: item.path
    first: 1
    expect: "result.count == 0 ? null : false"
    reason: redis_append_file_repair removes trailing zeros without loss.
  - name: damage_is_reported
    type: condition
    when: >-
      incident.events.exists(e,
      e.message.matches('(?i)reading the append only file|loading DB|load DB|RDB (checksum|read)'))
    condition: "!has(facts.redis) || facts.redis.state != 'ready'"
