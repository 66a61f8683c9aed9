metadata:
  name: redis_stray_replica_promote
  version: "2.0.0"
  summary: End the replication of a Redis master that was left following a test server.
  description: >
    Redis refuses every write with "READONLY You can't write against a read only replica", though by its configuration
    it is a master: somebody tried replication with REPLICAOF and a second server on this host, which is gone, and
    forgot to end it. master_link_status is down and "Error condition on socket for SYNC: Connection refused" is
    logged. Makes it the master again that its configuration describes, with the data that it has.
  tags: [redis, readonly, replica, replicaof, test]
  impact: change
  idempotent: true
  services: [redis, valkey]
  not_when: [a failover by Sentinel is in progress, master replication ID changed]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: redis_master_link_up, direction: below }
    logs:
      - "readonly you can't write against a read.?only replica"
      - "error condition on socket for SYNC: connection refused"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 3m
  references:
    - https://redis.io/docs/latest/commands/replicaof/
    - https://redis.io/docs/latest/operate/oss_and_stack/management/replication/

parameters:
  connect: { type: text_list, from: service.redis_connect, default: [], description: The options of redis-cli. }

target: { redis_connect: "${params.connect}" }
diagnose:
  - name: follows_a_local_server_it_never_reached
    type: redis_command
    argv: [INFO, replication]
    expect: >-
      result.info.?master_link_down_since_seconds.orValue(0) == -1 &&
      result.info.master_host.matches('^(localhost|127[.][0-9.]+|::1)$')
  - name: configuration_names_no_master
    type: inspect
    source: lines
    path: [/etc/redis.conf, /etc/redis/*.conf, /etc/valkey/*.conf]
    pattern: '(?i)^\s*(replicaof|slaveof)\s'
    select: item.path
    expect: result.count == 0

pre_execution_checks:
  - use: severity_warrants_action
  - name: replica
    type: redis_command
    argv: [INFO]
    expect: >-
      result.info.?master_link_down_since_seconds.orValue(0) == -1 &&
      result.info.master_host.matches('^(localhost|127[.][0-9.]+|::1)$')
    fail_action: escalate
    reason: A remote master is planned or an intrusion. A server that was ever connected holds its master's data.
  - name: takes_no_part_in_replication
    type: condition
    condition: >-
      checks.replica.info.master_sync_in_progress == 0 && checks.replica.info.connected_slaves == 0 &&
      checks.replica.info.?master_failover_state.orValue('no-failover') == 'no-failover'
    fail_action: escalate
  - name: has_data_and_a_configuration
    type: condition
    condition: facts.redis.info.keys > 0 && checks.replica.info.config_file.startsWith('/')
    fail_action: escalate
    reason: An empty server may have lost its data. Without a configuration, its intended role is unknown.
  - name: nothing_listens_on_the_master_port
    type: command
    argv: [ss, -Hltn, sport, "=", ":${checks.replica.info.master_port}"]
    expect: result.stdout == ''
    fail_action: escalate
  - name: nothing_is_configured_for_that_port
    type: command
    argv: [grep, -rlsE, "(^|[^0-9])${checks.replica.info.master_port}([^0-9]|$)", /etc/redis, /etc/redis.conf,
      /etc/valkey, /etc/systemd/system, /etc/stunnel, /etc/haproxy]
    expect_exit: [1, 2]
    expect: result.stdout == ''
    fail_action: escalate
    reason: A configured server or tunnel will come back, and there would be two masters.
  - name: is_configured_as_a_master
    type: command
    argv: [grep, -iqE, '^\s*(replicaof|slaveof|cluster-enabled\s+yes|include)(\s|$)',
      "${checks.replica.info.config_file}"]
    expect_exit: 1
    fail_action: escalate
  - use: redis_has_no_sentinel

steps:
  - name: end_replication
    type: redis_command
    reverses: the server was made a replica
    writes: true
    argv: [REPLICAOF, "NO", ONE]

verification:
  - use: redis_accepts_writes

no_rollback_reason: Following the old address again could discard the writes that the server has accepted since.
