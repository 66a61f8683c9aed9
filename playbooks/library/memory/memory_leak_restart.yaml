metadata:
  name: memory_leak_restart
  version: "2.0.0"
  summary: Restart a service whose memory has grown too large, before the kernel kills it.
  description: >
    A service leaks memory: the resident memory of its process rises without end and never falls, memory is used up
    by that one process, allocation may soon fail or the OOM killer come, "memory usage above limit", "RSS
    CRITICAL". Restarts the service gracefully before it is killed; the leak itself is for its owners.
  tags: [memory, leak, rss, restart]
  impact: routine
  idempotent: true
  services: []
  not_when:
    - a database that fills its configured cache
    - the kernel's slab or page cache
    - a process was killed by the OOM killer
  signature:
    series:
      - { metric: process.memory_bytes, direction: above }
      - { metric: process_resident_memory_bytes, direction: above }
      - { metric: namedprocess_namegroup_memory_bytes, direction: above }
      - { metric: system.memory_percent, direction: above }
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
    logs:
      - "(memory|rss|resident|heap).*(leak|grow|above|over|exceed|high)"
      - "CRITICAL.*\\b(uses|holds|takes)\\b.*\\b(memory|rss|resident)\\b"
      - "RSS (WARNING|CRITICAL)"
      - "MemoryError|cannot allocate memory|allocation failed|(error|fatal).{0,20} out of memory"
  proof: proven
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man5/proc_pid_status.5.html

parameters:
  limit_bytes:
    type: integer
    description: The resident memory from which a process is too large. With 0, `least_digits` applies.
    default: 0
    min: 0
  least_digits:
    { type: integer, default: 7, min: 4, max: 10, description: "The limit as a magnitude: 6 is 100 MB, 7 is 1 GB." }
  is_own_memory: { type: boolean, default: true, description: Whether a limit below 1 GB may cause a restart. }
  use_their_memory:
    type: text_list
    description: Prefixes of the names of further stores, caches and container runtimes, which are left alone.
    default: [activemq, beanstalkd, ceph, clickhouse, cockroach, confluent, couch, docker, dragonfly, influx, k3s,
      libvirt, minio, mosquitto, neo4j, pulsar, redpanda, scylla, solr, squid, varnish, victoria]
  refused: { obsolete: true }

diagnose:
  - name: holds_too_much
    type: condition
    when: params.limit_bytes == 0 && params.least_digits >= 7
    condition: >-
      has(facts.process) && (facts.process.max_rss_bytes >= [1e9, 1e10, 1e11, 1e12][params.least_digits - 7]
      || facts.cause.kind == 'out_of_memory' && facts.process.memory_limit_percent >= 75)
  - name: exceeds_its_threshold
    type: condition
    when: params.limit_bytes > 0 || params.least_digits < 7
    recheck: true
    condition: >-
      !facts.service.is_backend && has(facts.process) && facts.process.max_rss_bytes >=
      (params.limit_bytes > 0 ? params.limit_bytes : [1e6, 1e7, 1e8][params.least_digits - 4])
  - name: memory_has_grown
    type: metric_check
    when: has(incident.labels.name)
    series: process.memory_bytes{name="${incident.labels.name}"}
    condition: sigma > 3.0
  - name: was_not_killed
    type: condition
    when: has(service.unit)
    condition: facts.unit.result == 'success'

pre_execution_checks:
  - name: is_not_a_data_store
    type: condition
    condition: >-
      !facts.service.is_backend
      && !facts.service.names.exists(name, params.use_their_memory.exists(p, name.startsWith(p)))
    fail_action: escalate
    reason: These use the memory that they were given, and a restart would empty their caches or stop their guests.
  - { name: is_not_a_job, type: condition, condition: "!facts.?unit.?is_job.orValue(false)", fail_action: escalate }
  - name: limit
    type: value
    values:
      bytes: >-
        params.limit_bytes > 0 ? params.limit_bytes : [1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12][params.least_digits - 4]
      is_low: result.bytes < 1e9
  - name: check_is_about_its_own_memory
    type: condition
    when: checks.limit.is_low
    condition: >-
      params.is_own_memory && !incident.events.exists(e, e.fields.?output.orValue('')
      .matches('(?i)\\b(free|available|swap|host|system|shared|cannot|queued?|unsaved|pending|wait(s|ing)?)\\b'))
    fail_action: escalate
    reason: The check may be about the host's memory, or about data that the service has yet to deliver.
  - name: still_holds_too_much
    type: condition
    condition: >-
      has(facts.process) && (facts.process.max_rss_bytes >= checks.limit.bytes
      || facts.cause.kind == 'out_of_memory' && facts.process.memory_limit_percent >= 75)
  - name: is_not_computing
    type: condition
    when: checks.limit.is_low && facts.cause.kind != 'out_of_memory'
    condition: facts.activity.cpu_percent < 20 && facts.activity.running_threads == 0
    retries: 5
    fail_action: escalate
    reason: It may need the memory for what it is computing.
  - use: may_restart
  - name: has_nothing_to_deliver
    type: systemd_unit
    when: has(facts.unit) && !has(facts.health)
    unit: ${facts.unit.name}
    operation: may_restart
    expect: result.blocked_on == []
    fail_action: escalate
    reason: A service that waits for another host may be buffering the data for it.

steps:
  - { name: restart, type: service, operation: restart, timeout: 90s }

verification:
  - use: service_is_healthy
  - use: check_passes

no_rollback_reason: A restart cannot be undone.
