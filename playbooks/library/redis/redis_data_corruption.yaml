metadata:
  name: redis_data_corruption
  version: "1.0.1"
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
  references:
    - https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/

diagnose:
  - name: more_than_zeros_stands_at_the_end
    type: command
    argv: [find, "${service.?data_dir.orValue('/var/lib/redis')}", -maxdepth, "2", -type, f, -name, "*.aof", "!", -name, "*.base.aof", "!", -name, "temp-*", -exec, tail, --bytes=16, "{}", ";"]
    expect: "result.stdout == '' ? null : !result.stdout.matches('\\\\x00$')"
    reason: An end that was never written can be cut off without a loss.
