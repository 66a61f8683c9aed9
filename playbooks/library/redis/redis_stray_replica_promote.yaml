metadata:
  name: redis_stray_replica_promote
  version: "1.0.1"
  description: >
    Redis refuses every write with "READONLY You can't write against a read only replica", though by its
    configuration it is a master: somebody tried replication with REPLICAOF and a second server on this host, which is
    gone, and forgot to end it. master_link_status is down and "Error condition on socket for SYNC: Connection refused"
    is logged. Makes it the master again that its configuration describes, with the data that it has.
  tags: [redis, readonly, replica, replicaof, test]
  impact: change
  idempotent: true
  services: [redis, valkey]
  not_when:
    - a failover by Sentinel is in progress
    - master replication ID changed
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
  proof: linted
  scope: service
  max_duration: 3m
  references:
    - https://redis.io/docs/latest/commands/replicaof/
    - https://redis.io/docs/latest/operate/oss_and_stack/management/replication/

parameters:
  connect:
    type: text_list
    description: How redis-cli reaches the server.
    from: "has(service.redis_connect) ? service.redis_connect : ['-h', service.?host.orValue('127.0.0.1'), '-p', string(service.port)]"
    default: ["-h", "127.0.0.1", "-p", "6379"]

diagnose:
  - name: it_follows_a_server_of_this_host_that_is_gone
    type: command
    when: "!has(service.port) || (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(redis|valkey)') || service.?port.orValue(0) == 6379 || has(service.redis_connect)"
    argv: [timeout, "1", redis-cli, "${params.connect}", --raw, INFO, replication]
    expect_exit: [0, 1, 124]
    expect: "result.stdout.contains('role:') ? result.stdout.contains('role:slave') && result.stdout.contains('master_link_down_since_seconds:-1') && result.stdout.matches('(?m)^master_host:(localhost|127[.][0-9.]+|::1)\\r?$') : null"
    timeout_seconds: 2
  - name: its_settings_know_of_no_master
    type: command
    argv: [grep, -rhsiE, "^[ \\t]*(replicaof|slaveof)[ \\t]", /etc/redis, /etc/redis.conf, /etc/valkey]
    expect_exit: [0, 1, 2]
    expect: result.stdout == ''
    timeout_seconds: 2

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
  - name: its_master_is_gone
    type: command
    argv: [timeout, "5", redis-cli, "${params.connect}", --raw, INFO, replication]
    expect: "result.stdout.contains('role:slave') && result.stdout.contains('master_link_status:down') && result.stdout.contains('master_sync_in_progress:0') && result.stdout.contains('connected_slaves:0') && result.stdout.contains('master_link_down_since_seconds:-1') && !result.stdout.matches('master_failover_state:(waiting|failover)') && result.stdout.matches('(?m)^master_host:(localhost|127[.][0-9.]+|::1)\\r?$')"
    timeout_seconds: 10
    fail_action: escalate
    reason: One that follows another host, or is followed, has its place in a plan, or somebody broke in. One that
      was ever connected has the other's data, and what came since may lie there. A person has to look.
  - name: port_of_its_master
    type: command
    argv: [awk, '/^master_port:[0-9]+/ { sub(/^master_port:/, ""); sub(/[^0-9].*/, ""); printf "%s", $0; exit }']
    stdin: ${checks.its_master_is_gone.stdout}
    expect: result.stdout.matches('^[1-9][0-9]{0,4}$')
    timeout_seconds: 5
    fail_action: escalate
  - name: nobody_listens_there
    type: command
    argv: [ss, -H, -l, -t, -n, sport, "=", ":${checks.port_of_its_master.stdout}"]
    expect: result.stdout == ''
    timeout_seconds: 5
    fail_action: escalate
    reason: Its master is there, or something before it that leads to one elsewhere.
  - name: nobody_is_meant_to_listen_there
    type: command
    argv: [grep, -rlsE, "(^|[^0-9])${checks.port_of_its_master.stdout}([^0-9]|$)", /etc/redis, /etc/redis.conf, /etc/valkey, /etc/systemd/system, /etc/stunnel, /etc/haproxy]
    expect_exit: [1, 2]
    expect: result.stdout == ''
    timeout_seconds: 10
    fail_action: escalate
    reason: A server or a tunnel that is configured comes back, and would find two masters.
  - name: where_its_settings_are
    type: command
    argv: [timeout, "5", redis-cli, "${params.connect}", --raw, INFO, server]
    expect: "result.stdout.matches('(?m)^config_file:/[A-Za-z0-9_.@/-]+\\r?$')"
    timeout_seconds: 10
    fail_action: escalate
    reason: Without a configuration nobody knows what it is meant to be.
  - name: its_file
    type: command
    argv: [awk, '/^config_file:/ { sub(/^config_file:/, ""); sub(/[^A-Za-z0-9_.@\/-].*/, ""); printf "%s", $0; exit }']
    stdin: ${checks.where_its_settings_are.stdout}
    expect: result.stdout.startsWith('/')
    timeout_seconds: 5
    fail_action: escalate
  - name: by_its_settings_it_is_a_master
    type: command
    argv: [grep, -iE, "^[ \\t]*(replicaof|slaveof|cluster-enabled[ \\t]+yes|include)([ \\t]|$)", "${checks.its_file.stdout}"]
    expect_exit: 1
    timeout_seconds: 5
    fail_action: escalate
  - name: no_sentinel_watches_it
    type: command
    argv: [timeout, "5", redis-cli, "${params.connect}", --raw, CLIENT, LIST]
    expect: "result.stdout.contains('addr=') && !result.stdout.contains('name=sentinel')"
    timeout_seconds: 10
    fail_action: escalate
    reason: Sentinel says who is a master.
  - name: it_has_its_data_still
    type: command
    argv: [timeout, "5", redis-cli, "${params.connect}", --raw, INFO, keyspace]
    expect: "result.stdout.matches('(?m)^db[0-9]+:keys=[1-9]')"
    timeout_seconds: 10
    fail_action: escalate
    reason: An empty one took over an empty test server's data, and a person has to look for a copy before anybody writes.

steps:
  - name: end_the_replication
    reverses: the server was made a replica
    type: command
    argv: [timeout, "5", redis-cli, "${params.connect}", --raw, REPLICAOF, "NO", ONE]
    expect: result.stdout.contains('OK')
    timeout_seconds: 10
    fail_action: escalate
    reason: It keeps its data.

verification:
  - name: it_takes_writes
    type: command
    argv: [timeout, "2", redis-cli, "${params.connect}", --raw, PERSIST, "hale:there-is-no-such-key"]
    expect: result.stdout.trim() == '0'
    timeout_seconds: 5
    retries: 5
    retry_delay: 500ms
    hold: 3s

no_rollback_reason: The server that it followed is gone; to follow it again would only refuse writes again.
