metadata:
  name: cassandra_compaction_relief
  version: "2.0.0"
  summary: Raise Cassandra's compaction throughput until its backlog is short.
  description: >
    Compaction does not keep up on a Cassandra node: pending compactions rise into the hundreds, nodetool
    compactionstats shows a long queue, reads touch ever more SSTables and grow slow, CassandraCompactionTaskPending
    fires. Raises the compaction throughput for a while, waits until the queue is short, and sets it back.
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
    description: The options of nodetool.
    from: service.nodetool_options
    default: [-h, 127.0.0.1, -p, "7199"]
  meanwhile: { type: integer, default: 256, min: 1, max: 2048, description: The raised throughput in MiB/s. }
  usual:
    type: integer
    description: The throughput in cassandra.yaml, which is set again afterwards.
    from: service.compaction_throughput
    default: 64
    min: 1
    max: 2048
  data:
    type: text
    description: The data directory.
    from: service.data_dir
    default: /var/lib/cassandra
    pattern: "/[A-Za-z0-9_./-]+"

diagnose:
  - name: backlog_is_long
    type: command
    argv: [nodetool, "${params.nodetool}", compactionstats]
    expect: result.stdout.matches('pending (compaction )?tasks:?\\s+[1-9][0-9]{2,}')
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: backlog_is_still_long
    type: command
    argv: [timeout, "25", nodetool, "${params.nodetool}", compactionstats]
    expect: result.stdout.matches('pending (compaction )?tasks:?\\s+[1-9][0-9]{2,}')
    fail_action: escalate
    reason: A backlog of fewer than 100 tasks drains by itself.
  - name: disk_has_room
    type: file
    path: ${params.data}/*
    expect: result.used_percent == null || result.used_percent < 80.0
    fail_action: escalate
    reason: A compaction writes its output before it deletes its input.
  - name: cpu_is_available
    type: metric_check
    series: system.cpu_percent
    condition: value < 85.0
    fail_action: escalate
    reason: On a busy host, faster compaction would slow reads further.

steps:
  - name: raise_throughput
    type: command
    argv: [timeout, "25", nodetool, "${params.nodetool}", setcompactionthroughput, "${params.meanwhile}"]
  - name: wait_for_compactions
    type: command
    argv: [timeout, "25", nodetool, "${params.nodetool}", compactionstats]
    expect: result.stdout.matches('pending (compaction )?tasks:?\\s+[0-9]{1,2}([^0-9]|$)')
    retries: 60
    retry_delay: 90s
  - name: reset_throughput
    type: command
    argv: [timeout, "25", nodetool, "${params.nodetool}", setcompactionthroughput, "${params.usual}"]
    retries: 3
    retry_delay: 5s

verification:
  - name: backlog_is_short
    type: command
    argv: [timeout, "25", nodetool, "${params.nodetool}", compactionstats]
    expect: result.stdout.matches('pending (compaction )?tasks:?\\s+[0-9]{1,2}([^0-9]|$)')
    retries: 3
    retry_delay: 10s
    hold: 30s
  - name: throughput_is_reset
    type: command
    argv: [timeout, "25", nodetool, "${params.nodetool}", getcompactionthroughput]
    expect: result.stdout.matches('(^|[^0-9.])' + string(params.usual) + '([.]0+)? ')
    retries: 2

rollback:
  - name: restore_throughput
    type: command
    undoes: raise_throughput
    argv: [timeout, "25", nodetool, "${params.nodetool}", setcompactionthroughput, "${params.usual}"]
    retries: 5
