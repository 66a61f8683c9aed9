summary: Rule out a Redis server that is down, loading or blocked. A ready server is no evidence of a fault.
steps:
  - name: redis_is_ready
    type: condition
    when: "!has(facts.redis) || facts.redis.state != 'ready'"
    condition: has(facts.redis) && facts.redis.state == 'ready'
