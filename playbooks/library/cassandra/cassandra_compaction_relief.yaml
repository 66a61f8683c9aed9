metadata:
  name: cassandra_compaction_relief
  version: "1.0.0"
  description: >
    Compaction does not keep up on a Cassandra node: pending compactions rise into the hundreds,
    nodetool compactionstats shows a long queue, reads touch ever more SSTables and grow slow,
    CassandraCompactionTaskPending fires. Raises the compaction throughput for a while, waits until
    the queue is short, and sets it back.
  tags: [cassandra, compaction, sstable, latency]
  impact: change
  idempotent: true
  services: [cassandra]
  aliases: [scylladb]
  not_when:
    - no space left on device
    - node down
    - corrupt sstable
  signature:
    series:
      - { metric: "cassandra_table_estimated_pending_compactions", direction: above }
      - { metric: "*cassandra*pendingtasks*", direction: above }
      - { metric: "*cassandra*pending_compaction*", direction: above }
    logs:
      - "cassandracompactiontaskpending"
      - "compaction.*(falling behind|backlog|pending tasks)"
  scope: service
  max_duration: 2h
  proof: linted
  references:
    - https://cassandra.apache.org/doc/latest/cassandra/managing/operating/compaction/index.html
    - https://cassandra.apache.org/doc/latest/cassandra/managing/tools/nodetool/setcompactionthroughput.html

parameters:
  nodetool:
    type: text_list
    description: How nodetool reaches this node.
    from: service.nodetool_options
    default: ["-h", "127.0.0.1", "-p", "7199"]
  meanwhile:
    type: integer
    description: The throughput meanwhile, in MiB a second.
    default: 256
    min: 1
    max: 2048
  usual:
    type: integer
    description: The usual throughput, as in cassandra.yaml, set again afterwards.
    from: service.compaction_throughput
    default: 64
    min: 1
    max: 2048
  data:
    type: text
    description: Its data directory.
    from: service.data_dir
    default: /var/lib/cassandra
    pattern: "/[A-Za-z0-9_./-]+"

diagnose:
  - name: many_compactions_wait
    type: command
    argv: [nodetool, "${params.nodetool}", compactionstats]
    expect: result.stdout.matches('pending (compaction )?tasks:?\\s+[1-9][0-9]{2,}')
    timeout: 3500ms

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: compactions_wait
    type: command
    argv: [timeout, "25", nodetool, "${params.nodetool}", compactionstats]
    expect: result.stdout.matches('pending (compaction )?tasks:?\\s+[1-9][0-9]{2,}')
    timeout_seconds: 30
    fail_action: escalate
    reason: Below a hundred the queue drains by itself.
  - name: compaction_has_room
    type: file
    path: ${params.data}/*
    operation: stat
    expect: result.used_percent == null || result.used_percent < 80.0
    fail_action: escalate
    reason: A compaction writes its result before it deletes what went into it.
  - name: the_node_is_not_starved
    type: metric_check
    series: system.cpu_percent
    condition: value < 85.0
    fail_action: escalate
    reason: Where there is no CPU left, compacting faster makes reads slower still.

steps:
  - name: compact_faster
    type: command
    argv: [timeout, "25", nodetool, "${params.nodetool}", setcompactionthroughput, "${params.meanwhile}"]
    timeout_seconds: 30
  - name: let_it_catch_up
    type: command
    argv: [timeout, "25", nodetool, "${params.nodetool}", compactionstats]
    expect: result.stdout.matches('pending (compaction )?tasks:?\\s+[0-9]{1,2}([^0-9]|$)')
    timeout_seconds: 30
    retries: 60
    retry_delay: 90s
    fail_action: warn
  - name: usual_throughput_again
    type: command
    argv: [timeout, "25", nodetool, "${params.nodetool}", setcompactionthroughput, "${params.usual}"]
    timeout_seconds: 30
    retries: 3
    retry_delay: 5s

verification:
  - name: the_queue_is_short
    type: command
    argv: [timeout, "25", nodetool, "${params.nodetool}", compactionstats]
    expect: result.stdout.matches('pending (compaction )?tasks:?\\s+[0-9]{1,2}([^0-9]|$)')
    timeout_seconds: 30
    retries: 3
    retry_delay: 10s
    hold: 30s
    fail_action: escalate
  - name: throughput_is_as_usual
    type: command
    argv: [timeout, "25", nodetool, "${params.nodetool}", getcompactionthroughput]
    expect: result.stdout.matches('(^|[^0-9.])' + string(params.usual) + '([.]0+)? ')
    timeout_seconds: 30
    retries: 2

rollback:
  - name: throughput_as_before
    type: command
    argv: [timeout, "25", nodetool, "${params.nodetool}", setcompactionthroughput, "${params.usual}"]
    undoes: compact_faster
    timeout_seconds: 30
    retries: 5
