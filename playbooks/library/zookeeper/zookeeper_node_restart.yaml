metadata:
  name: zookeeper_node_restart
  version: "1.1.0"
  description: >
    A ZooKeeper server is down: its Java process was killed or crashed, connection refused on
    port 2181, ruok gets no imok, "It is probably not running", zk_up is 0 and the ensemble has
    one member less. Starts this server again by its unit or command and waits until it is
    leader, follower or standalone and serves requests.
  tags: [zookeeper, ensemble, restart, down]
  impact: routine
  idempotent: true
  services: [zookeeper]
  not_when:
    - transaction log is damaged
    - majority of the ensemble is down
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: check.state, direction: above }
      - { metric: zk_up, direction: below }
      - { metric: zk_synced_followers, direction: below }
    logs:
      - "it is probably not running"
      - "health check .* of zookeeper.* fails: (connection refused|no answer|its process)"
      - "zookeeper.*(failed: (result )?(signal|exit-code|core-dump)|main process exited)"
      - "unable to read additional data from server"
  scope: service
  max_duration: 5m
  references:
    - https://zookeeper.apache.org/doc/current/zookeeperAdmin.html

parameters:
  host:
    type: text
    description: Where the server listens for clients.
    from: service.host
    default: 127.0.0.1
    pattern: "[A-Za-z0-9.:_-]+"
  port:
    type: integer
    description: The port for clients.
    from: service.port
    default: 2181
    min: 1
    max: 65535

diagnose:
  - name: nothing_listens
    type: command
    when: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(zookeeper|zk)') || service.?port.orValue(0) == 2181"
    argv: [curl, -s, -o, /dev/null, -m, "1", "telnet://${params.host}:${params.port}"]
    expect_exit: [0, 7, 28, 52, 56]
    expect: "result.exit == 7 && !has(service.port) && has(service.unit) ? null : result.exit == 7"
    timeout_seconds: 3
    reason: A server that lives takes the connection.
  - name: its_unit_is_down
    type: systemd_unit
    when: "has(service.unit) && !has(service.port) && (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(zookeeper|zk)')"
    unit: ${service.unit}
    expect: "result.active_state != 'active' || result.sub_state == 'exited' ? true : null"
    reason: Where its address is only the usual one, a refusal there says little of it.
  - name: it_may_open_its_files
    type: command
    when: has(service.unit)
    argv: [journalctl, --unit, "${service.unit}", --lines=50, --reverse, --since=-15min, --output=cat, --quiet, --no-pager]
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
    condition: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(zookeeper|zk)') || service.?port.orValue(0) == 2181"
    reason: No other service is restarted for it. Configure `software` of this service if it is the one.
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: "incident.severity in ['warning', 'critical']"
  - name: there_is_a_way_to_restart
    type: condition
    condition: has(service.unit) || has(service.restart_command)
    fail_action: escalate
    reason: Configure `unit` or `restart_command` of this service.
  - name: it_is_known_where_to_ask
    type: condition
    condition: has(service.unit) || has(service.port)
    fail_action: escalate
    reason: Its usual port alone doesn't tell whether it is down. Configure `port` of this service.
  - name: it_is_not_on_its_way
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: >-
      !(result.active_state in ['activating', 'deactivating', 'reloading']) ||
      result.sub_state.startsWith('auto-restart') && result.restarts < 3 && !result.?crashed_on_start.orValue(true)
    timeout_seconds: 10
    fail_action: wait
    max_wait_seconds: 60
    reason: Its owner, or systemd, may be restarting it just now.
  - name: nothing_listens_now
    type: command
    argv: [curl, -s, -o, /dev/null, -m, "1", "telnet://${params.host}:${params.port}"]
    expect_exit: [0, 1, 7, 28, 52, 56]
    expect: result.exit == 7 || result.exit == 1 && has(service.unit)
    timeout_seconds: 5
    reason: What accepts connections has another trouble than being down.
  - name: nothing_listens_at_another_address
    type: command
    when: has(service.port) && !has(service.host) || checks.nothing_listens_now.exit == 1
    argv: [ss, -H, -l, -t, -n, sport, "=", ":${params.port}"]
    expect: result.stdout == ''
    timeout_seconds: 10
    fail_action: escalate
    reason: It listens, though not at 127.0.0.1. Configure `host` of this service.
  - name: its_unit_is_down_too
    type: systemd_unit
    when: checks.nothing_listens_now.exit == 1
    unit: ${service.unit}
    expect: result.active_state != 'active'
    timeout_seconds: 10
    fail_action: escalate
    reason: A curl without telnet can't tell whether it takes connections, and its unit is active.
  - name: it_is_asked_where_it_listens
    type: systemd_unit
    when: has(service.unit) && !has(service.port) && checks.nothing_listens_now.exit == 7
    unit: ${service.unit}
    expect: result.active_state != 'active' || result.sub_state == 'exited'
    timeout_seconds: 10
    fail_action: escalate
    reason: It runs, maybe elsewhere than usual. Configure `port` of this service.

steps:
  - name: forget_its_failures
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: warn
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout: 2m
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit)"
    argv: ["${service.restart_command}"]
    timeout: 2m
    fail_action: escalate

verification:
  - name: it_has_a_role
    type: command
    argv: ["${service.?zookeeper_bin.orValue('/usr/share/zookeeper/bin')}/zkServer.sh", status]
    expect: "result.stdout.matches('Mode: (leader|follower|standalone|observer)')"
    timeout_seconds: 20
    retries: 20
    retry_delay: 3s
    hold: 6s
  - name: its_unit_is_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
    retries: 10
    retry_delay: 1s

no_rollback_reason: A start can't be undone; if the server does not come back, a person is told.
