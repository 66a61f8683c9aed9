metadata:
  name: cassandra_node_restart
  version: "1.0.6"
  description: >
    A Cassandra node is down: nodetool status shows it as DN, its process is gone or hangs in garbage
    collection, port 9042 refuses, the other nodes log "InetAddress /10.0.0.5 is now DOWN", clients
    see NoHostAvailable or UnavailableException. Restarts the node and waits until it is up in the
    ring and serves CQL again.
  tags: [cassandra, node, restart, ring]
  impact: routine
  idempotent: true
  services: [cassandra]
  aliases: [scylladb]
  not_when:
    - pending compactions
    - corrupt sstable
    - no space left on device
    - commitlog replay
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: "cassandra_endpoint_active", direction: below }
      - { metric: "*cassandra*_downendpointcount*", direction: above }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "inetaddress .* is now down"
      - "nohostavailable|unavailableexception"
      - "unit cassandra.service failed"
      - "gcinspector.* gc in [0-9<*>]+"
  scope: custom:cassandra
  max_duration: 20m
  proof: linted
  references:
    - https://cassandra.apache.org/doc/latest/cassandra/managing/tools/nodetool/nodetool.html

parameters:
  unit:
    type: text
    description: The unit of Cassandra, where systemd runs the host.
    from: service.unit
    default: cassandra.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  nodetool:
    type: text_list
    description: How nodetool reaches this node.
    from: service.nodetool_options
    default: ["-h", "127.0.0.1", "-p", "7199"]
  data:
    type: text
    description: Its data directory.
    from: service.data_dir
    default: /var/lib/cassandra
    pattern: "/[A-Za-z0-9_./-]+"

diagnose:
  - name: it_serves_no_cql
    type: command
    when: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(cassandra|scylla)') || service.?port.orValue(0) == 9042 || has(service.nodetool_options)"
    argv: [nodetool, "${params.nodetool}", statusbinary]
    expect_exit: [0, 1, 2]
    expect: result.exit != 0 || result.stdout.contains('not running')
    timeout: 3500ms
    weight: weak
  - name: it_may_open_its_files
    type: command
    argv: [journalctl, --unit, "${params.unit}", --lines=50, --reverse, --since=-15min, --output=cat, --quiet, --no-pager]
    expect: "result.stdout.matches('(?i)(permission denied([^ ]| [^f]|$)|invalid permissions|(errno|errcode|error number):? 13|by owner only)') || incident.events.exists(e, e.message.matches('invalid permissions')) ? false : null"
    timeout: 3500ms
    reason: What may not open its files does not start, however often it is tried.
  - name: its_log_blames_no_permission
    type: command
    when: has(service.log_path)
    argv: [tail, "--lines=20", "${service.log_path}"]
    expect_exit: [0, 1]
    expect: "result.stdout.matches('(?i)(permission denied([^ ]| [^f]|$)|invalid permissions|(errno|errcode|error number):? 13|by owner only)') ? false : null"
    reason: Many write to a file of their own, and not to the journal, why they don't start.

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: it_is_this_software
    type: condition
    condition: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(cassandra|scylla)') || service.?port.orValue(0) == 9042 || has(service.nodetool_options)"
    reason: No other service is restarted for it. Configure `software` of this service if it is the one.
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: it_is_down
    type: command
    argv: [timeout, "20", nodetool, "${params.nodetool}", statusbinary]
    expect_exit: [0, 1, 2, 124]
    expect: result.exit != 0 || result.stdout.contains('not running')
    timeout_seconds: 25
    retries: 1
    retry_delay: 5s
    reason: A node that serves is left in the ring.
  - name: its_disk_has_room
    type: file
    path: ${params.data}/*
    operation: stat
    expect: result.used_percent == null || result.used_percent < 97.0
    fail_action: escalate
    reason: On a full disk it would not start.
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run.

steps:
  - name: flush_what_it_holds
    type: command
    argv: [timeout, "100", nodetool, "${params.nodetool}", drain]
    timeout_seconds: 110
    fail_action: warn
    reason: A node that still listens writes its memtables out, so that it starts faster.
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 90
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit) && has(service.restart_command)"
    argv: ["${service.restart_command}"]
    timeout_seconds: 90
    fail_action: escalate

verification:
  - name: it_serves_cql
    type: command
    argv: [timeout, "25", nodetool, "${params.nodetool}", statusbinary]
    expect: result.stdout.contains('running') && !result.stdout.contains('not running')
    timeout_seconds: 30
    retries: 50
    retry_delay: 10s
    hold: 30s
  - name: it_gossips
    type: command
    argv: [timeout, "25", nodetool, "${params.nodetool}", info]
    expect: result.stdout.matches('Gossip active\\s*:\\s*true') && result.stdout.matches('Native Transport active\\s*:\\s*true')
    timeout_seconds: 30
    retries: 5
    retry_delay: 5s
  - name: its_unit_stays_active
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    expect_state: active
    retries: 10
    retry_delay: 1s
    hold: 2s

no_rollback_reason: A restart can't be undone; the node's data is as it was.
