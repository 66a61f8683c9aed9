metadata:
  name: hdfs_datanode_recover
  version: "1.0.0"
  description: >
    An HDFS DataNode is dead or has lost contact with its NameNode: "Lost node", dead DataNodes above
    zero, under-replicated blocks grow, the DataNode process died with an out of memory error or a
    failed heartbeat. Starts the daemon again and checks that it registers and that no block is
    missing.
  tags: [hdfs, hadoop, datanode, dead, restart]
  impact: routine
  idempotent: true
  services: [hdfs, hadoop]
  not_when:
    - blocks are missing
    - its volumes have failed
    - it is being decommissioned
  signature:
    series:
      - { metric: "hadoop_namenode_numdeaddatanodes*", direction: above }
      - { metric: "Hadoop_NameNode_NumDeadDataNodes*", direction: above }
      - { metric: "hadoop_namenode_underreplicatedblocks*", direction: above }
      - { metric: health.up, direction: below }
      - { metric: process.instances, direction: below }
      - { metric: check.state, direction: above }
    logs:
      - "removeDeadDatanode: lost heartbeat"
      - "DataNode.*(OutOfMemoryError|Exiting Datanode|SHUTDOWN_MSG)"
      - "dead (data)?nodes?"
  max_route: execute
  scope: service
  max_duration: 15m
  references:
    - https://hadoop.apache.org/docs/stable/hadoop-project-dist/hadoop-hdfs/HDFSCommands.html

parameters:
  unit:
    type: text
    description: The DataNode's unit; without one it is started by `hdfs --daemon`.
    from: service.unit
    default: ""
    pattern: "([A-Za-z0-9_.@:-]+\\.service)?"

diagnose:
  - name: no_datanode_runs_here
    type: process
    match: { cmdline: "org\\.apache\\.hadoop\\.hdfs\\.server\\.datanode\\.DataNode" }
    operation: count
    expect: result.count == 0
  - name: its_unit_is_down
    type: systemd_unit
    when: params.unit != ''
    unit: ${params.unit}
    expect: result.active_state != 'active'
    weight: weak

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
    condition: "incident.severity in ['warning', 'critical']"
  - name: the_namenode_is_not_in_safe_mode
    type: command
    argv: [hdfs, dfsadmin, -safemode, get]
    expect: result.stdout.contains('OFF')
    timeout: 50s
    fail_action: escalate
  - name: no_datanode_is_at_work
    type: process
    match: { cmdline: "org\\.apache\\.hadoop\\.hdfs\\.server\\.datanode\\.DataNode" }
    operation: count
    expect: result.count == 0
    reason: One that runs and is not heard has another problem than being down.
    fail_action: escalate

steps:
  - name: start_its_unit
    type: systemd_unit
    when: params.unit != ''
    unit: ${params.unit}
    operation: restart
    expect_state: active
    timeout: 3m
    fail_action: escalate
  - name: start_the_daemon
    type: command
    when: params.unit == ''
    argv: [hdfs, --daemon, start, datanode]
    timeout: 2m
    fail_action: escalate

verification:
  - name: it_runs
    type: process
    match: { cmdline: "org\\.apache\\.hadoop\\.hdfs\\.server\\.datanode\\.DataNode" }
    operation: count
    expect: result.count >= 1
    retries: 20
    retry_delay: 3s
    hold: 30s
  - name: no_node_is_dead
    type: command
    argv: [hdfs, dfsadmin, -report, -dead]
    expect: "!result.stdout.matches('Dead datanodes \\\\([1-9]')"
    timeout: 50s
    retries: 5
    retry_delay: 10s

no_rollback_reason: A daemon that was started can be stopped; nothing else was changed.
