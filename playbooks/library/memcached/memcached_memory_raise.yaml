metadata:
  name: memcached_memory_raise
  version: "2.0.0"
  summary: Enlarge a running memcached that evicts items, within the memory that the host can spare.
  description: >
    memcached evicts items heavily because its memory is full: the working set has outgrown the cache, evictions rise,
    the hit ratio falls, or "SERVER_ERROR out of memory storing object" is answered. Gives the running server a larger
    cache, within what the host and its unit can spare. It keeps its items; its next start uses the configured size.
  tags: [memcached, cache, evictions, memory, hit ratio]
  impact: change
  idempotent: true
  services: [memcached]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
      - { metric: memcached_items_evicted_total, direction: above }
    logs:
      - "memcached.*(evict|hit.?rat)"
      - "out of memory storing object"
  max_route: execute
  scope: service
  max_duration: 20m
  proof: proven
  references:
    - https://github.com/memcached/memcached/blob/master/doc/protocol.txt

parameters:
  host:
    type: text
    description: The address on which memcached listens.
    from: service.host
    default: 127.0.0.1
    pattern: "[A-Za-z0-9.:_-]+"
  port: { type: integer, from: service.port, default: 11211, min: 1, max: 65535, description: Its port. }
  host_percent_at_most:
    type: integer
    description: The largest share of the host's memory that the cache may get.
    default: 25
    min: 1
    max: 80

# curl's gopher scheme sends the URL's path, without its first character, as plain text.
diagnose:
  - { use: is_product, with: { product: memcached } }
  - name: evicts_items
    type: command
    recheck: true
    when: "'memcached' in facts.service.names"
    argv: [curl, -s, -m, "2", "gopher://${params.host}:${params.port}/_stats%0d%0aquit"]
    expect_exit: [0, 7, 28, 52, 55, 56]
    expect: result.stdout.matches('STAT (evictions|store_no_memory) [1-9]')
    timeout: 3s
  - name: incident_is_about_evictions
    type: condition
    condition: >-
      incident.anomalies.exists(a, a.metric.contains('evict')) ||
      incident.events.exists(e, e.message.matches('(?i)evict|hit.?rat|misses|out of memory storing'))
    reason: Every cache evicts items, so evictions alone are no fault.

pre_execution_checks:
  - use: severity_warrants_action
  - { name: has_unit, type: condition, condition: has(service.unit), fail_action: escalate }
  - name: stats
    type: command
    argv: [curl, -s, -m, "2", "gopher://${params.host}:${params.port}/_stats%0d%0aquit"]
    expect: result.stdout.matches('STAT (evictions|store_no_memory) [1-9]')
  - name: unit_limits
    type: command
    argv: [systemctl, show, "--property=MemoryMax,MemoryHigh,EffectiveMemoryMax,LimitAS", --, "${service.unit}"]
  - name: host_megabytes
    type: inspect
    source: lines
    path: /proc/meminfo
    pattern: '^Mem(?:Total|Available): +([0-9]+)'
    select: int(item.groups[0]) / 1024
  - name: megabytes
    type: value
    values:
      current: int(checks.stats.stdout.capture('STAT limit_maxbytes ([0-9]+)')) / 1048576
      used: int(checks.stats.stdout.capture('STAT bytes ([0-9]+)')) / 1048576
      host_share: checks.host_megabytes.items[0] * params.host_percent_at_most / 100
      available: result.current + checks.host_megabytes.items[1] / 4
      # A unit's limit must leave room for connections and the hash table.
      unit: checks.unit_limits.stdout.captures('=([0-9]+)').map(n, int(double(n) / 1048576.0 * 0.7) - 16)
      raised: min([max([result.current * 2, 256]), result.host_share, result.available] + result.unit)
    expect: result.used * 3 >= result.current && result.raised * 4 >= result.current * 5
    fail_action: escalate
    reason: The cache is far from full, or the host or the unit has no memory to spare.

steps:
  - name: enlarge_cache
    type: command
    argv: [curl, -s, -m, "2",
      "gopher://${params.host}:${params.port}/_cache_memlimit%20${checks.megabytes.raised}%0d%0aquit"]
    expect: result.stdout.startsWith('OK')

verification:
  - name: stats_after
    type: command
    argv: [curl, -s, -m, "2", "gopher://${params.host}:${params.port}/_stats%0d%0aquit"]
  - name: evictions_have_stopped
    type: command
    argv: [curl, -s, -m, "2", "gopher://${params.host}:${params.port}/_stats%0d%0aquit"]
    expect: >-
      result.stdout.contains('limit_maxbytes ' + string(checks.megabytes.raised * 1048576)) &&
      result.stdout.capture('STAT evictions ([0-9]+)') == steps.stats_after.stdout.capture('STAT evictions ([0-9]+)')
    hold: 2s
  - { use: check_passes, retry_delay: 5s }

rollback:
  - name: restore_size
    type: command
    undoes: enlarge_cache
    argv: [curl, -s, -m, "2",
      "gopher://${params.host}:${params.port}/_cache_memlimit%20${checks.megabytes.current}%0d%0aquit"]
    expect: result.stdout.startsWith('OK')
