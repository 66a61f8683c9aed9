metadata:
  name: redis_replication_resync
  version: "2.0.0"
  summary: Point a Redis replica back at its configured master.
  description: >
    A Redis replica has lost its master and serves stale data: master_link_status is down, "Error condition on socket
    for SYNC", "MASTERDOWN Link with MASTER is down", replication is broken since the replica follows a wrong or
    former address. Points the replica at the configured master with REPLICAOF and waits until the link is up and the
    copy is complete. A server that is a master itself is never touched.
  tags: [redis, replication, replica, sync]
  impact: change
  idempotent: true
  services: [redis, valkey]
  aliases: [keydb, dragonfly]
  not_when: [the master itself is down, a failover by Sentinel is in progress, background save of the master fails]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: redis.master_link_up, direction: below }
      - { metric: redis_master_link_up, direction: below }
      - { metric: redis_connected_slaves, direction: below }
      - { metric: redis_master_last_io_seconds_ago, direction: above }
    logs:
      - "error condition on socket for SYNC"
      - "master_link_status:? ?down"
      - "link with master is down"
      - "(connection with master lost|timeout connecting to the master)"
  max_route: execute
  scope: service
  max_duration: 30m
  proof: proven
  references:
    - https://redis.io/docs/latest/operate/oss_and_stack/management/replication/
    - https://redis.io/docs/latest/commands/replicaof/

parameters:
  connect: { type: text_list, from: service.redis_connect, default: [], description: The options of redis-cli. }
  master_host:
    type: text
    description: The master's host. By default, the one in the replica's unit or configuration file.
    from: service.redis_master_host
    default: ""
    pattern: "[A-Za-z0-9.:_-]*"
  master_port:
    type: integer
    description: The port at `master_host`.
    from: service.redis_master_port
    default: 6379
    min: 1
    max: 65535
  master_connect:
    type: text_list
    description: Further options with which redis-cli reaches the master.
    from: service.redis_master_connect
    default: []

target: { redis_connect: "${params.connect}" }
diagnose:
  - name: replica_has_lost_its_master
    type: condition
    measures: true
    recheck: true
    condition: facts.redis.info.is_replica && !facts.redis.info.is_master_link_up
  - name: configuration_names_a_master
    type: command
    when: params.master_host == ''
    argv: [grep, -rlsiE, '^(\s*|[^#]*--)(replicaof|slaveof)\s', /etc/redis, /etc/redis.conf, /etc/valkey,
      /etc/systemd/system, /run/systemd/transient]
    expect_exit: [0, 1, 2]
    expect: result.stdout != ''
  - name: follows_another_address
    type: redis_command
    when: params.master_host != ''
    argv: [CONFIG, GET, replicaof]
    expect: result.config.replicaof != params.master_host + ' ' + string(params.master_port)
  - name: master_is_up
    type: command
    when: params.master_host != ''
    argv: [timeout, "1", redis-cli, -h, "${params.master_host}", -p, "${params.master_port}",
      "${params.master_connect}", --raw, INFO, replication]
    expect_exit: [0, 1, 124]
    expect: result.stdout.contains('role:master')

pre_execution_checks:
  - use: severity_warrants_action
  - name: replica
    type: redis_command
    argv: [INFO]
    expect: >-
      result.info.role == 'slave' && result.info.master_link_status == 'down' &&
      result.info.master_sync_in_progress == 0
    fail_action: escalate
    reason: A master may hold data that no other server has.
  - use: redis_has_no_sentinel
  - name: configured
    type: inspect
    when: params.master_host == '' && checks.replica.info.config_file != ''
    source: lines
    path: ${checks.replica.info.config_file}
    pattern: '(?i)^\s*(?:replica|slave)of\s+"?([^"\s]+)"?\s+([0-9]+)'
    select: item.groups.join(' ')
    fail_action: escalate
  - { use: unit_command_line, when: "params.master_host == '' && has(target.unit)" }
  - name: master
    type: value
    values:
      in_file: checks.?configured.?items.orValue([])
      in_unit: checks.?command.?arguments.orValue('').captures('--(?:replica|slave)of (\\S+ [0-9]+)')
      given: "params.master_host == '' ? [] : [params.master_host + ' ' + string(params.master_port)]"
      all: result.in_file + result.in_unit + result.given
      host: result.all[size(result.all) - 1].capture('^([A-Za-z0-9:][A-Za-z0-9.:_-]*) ')
      port: int(result.all[size(result.all) - 1].capture(' ([0-9]+)$'))
    expect: >-
      result.host != '' &&
      (result.host != checks.replica.info.master_host || result.port != checks.replica.info.master_port)
    fail_action: escalate
    reason: The master must be known, and differ from the current address. Configure `redis_master_host`.
  - name: current_address_is_dead
    type: command
    when: params.master_host == ''
    argv: [timeout, "2", redis-cli, -h, "${checks.replica.info.master_host}",
      -p, "${checks.replica.info.master_port}", PING]
    expect_exit: [1, 124]
    fail_action: escalate
    reason: An operator may be moving the replica to a new master.
  - use: redis_master_has_replica_data
    with: { host: "${checks.master.host}", port: "${checks.master.port}", options: "${params.master_connect}" }

steps:
  - name: follow_configured_master
    type: redis_command
    writes: true
    argv: [REPLICAOF, "${checks.master.host}", "${checks.master.port}"]

verification:
  - name: link_is_up
    type: condition
    condition: facts.redis.info.is_master_link_up
    retries: 60
    retry_delay: 2s
    hold: 2s
  - use: check_passes

no_rollback_reason: Replicated data cannot be taken back, and the old address would abort a sync that is still running.
