metadata:
  name: nats_streams_hang_restart
  version: "1.1.0"
  description: >
    The NATS server greets its clients and its streams hang: JetStream does not answer any more, publishing to a
    stream and the monitoring page jsz run into a timeout, while varz and healthz are fine. That is left when the disk
    of its store was full for a while. Restarts the server if there is room on that disk again, and checks that
    JetStream answers.
  tags: [nats, jetstream, stream, hang, disk full, restart]
  impact: routine
  idempotent: true
  services: [nats]
  not_when:
    - maximum connections exceeded
    - JetStream corrupt store
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
    logs:
      - "JetStream (out of|resource|not (enabled|available)|.*DISABLED)"
      - "(check|health check) .* fails: .*(timed out|timeout|no answer)"
      - "(jetstream|stream|publish).*(timed out|timeout|no response|no responders|insufficient)"
  max_route: execute
  scope: service
  max_duration: 5m
  proof: proven
  references:
    - https://docs.nats.io/running-a-nats-service/nats_admin/monitoring
    - https://docs.nats.io/nats-concepts/jetstream

parameters:
  port:
    type: integer
    description: The port for clients.
    from: service.port
    default: 4222
    min: 1
    max: 65535
  monitoring_port:
    type: integer
    description: The port of its monitoring pages (`http_port`).
    default: 8222
    min: 1
    max: 65535

diagnose:
  - name: it_greets_its_clients
    type: command
    weight: weak
    argv: [curl, -s, -m, "0.3", "telnet://127.0.0.1:${params.port}"]
    expect_exit: [0, 7, 8, 28, 52, 56]
    expect: result.stdout.contains('INFO {')
    timeout_seconds: 2
  - name: its_streams_do_not_answer
    measures: true
    type: command
    argv: [curl, -s, -m, "1", -o, /dev/null, -w, "%{http_code} %{time_connect} ", "http://127.0.0.1:${params.monitoring_port}/varz", --next, -s, -m, "1", -o, /dev/null, -w, "%{http_code}", "http://127.0.0.1:${params.monitoring_port}/jsz"]
    expect_exit: [0, 7, 28, 52, 56]
    expect: result.stdout.matches('^200 [0-9.]+ 000$')
    timeout_seconds: 3
    reason: The server tells of itself at once, and of its streams nothing.

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: it_is_this_software
    type: condition
    condition: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(nats)') || service.?port.orValue(0) == 4222"
    reason: No other service is restarted for it. Configure `software` of this service if it is the one.
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: its_unit_is_known
    type: condition
    condition: has(service.unit)
    fail_action: escalate
    reason: Configure `unit` of this service.
  - name: it_runs
    type: systemd_unit
    unit: ${service.unit}
    expect: result.active_state == 'active' && result.main_pid > 0
    timeout_seconds: 10
    fail_action: escalate
  - name: nobody_keeps_it_down
    type: systemd_unit
    unit: ${service.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
  - name: these_pages_are_its_own
    type: command
    argv: [ss, -H, -l, -t, -n, -p, sport, "=", ":${params.monitoring_port}"]
    expect: result.stdout.contains('pid=' + string(checks.it_runs.main_pid) + ',')
    timeout_seconds: 5
    fail_action: escalate
    reason: Another server's pages say nothing of this one.
  - name: its_streams_still_do_not_answer
    type: command
    argv: [curl, -s, -m, "1", -o, /dev/null, -w, "%{http_code} %{time_connect} ", "http://127.0.0.1:${params.monitoring_port}/varz", --next, -s, -m, "1", -o, /dev/null, -w, "%{http_code}", "http://127.0.0.1:${params.monitoring_port}/jsz"]
    expect_exit: [0, 7, 28, 52, 56]
    expect: result.stdout.matches('^200 [0-9.]+ 000$')
    timeout_seconds: 5
    reason: Streams that answer are left alone.
  - name: it_computes_nothing
    type: command
    argv: [ps, -L, -o, "stat=", -p, "${string(checks.it_runs.main_pid)}"]
    expect: "!result.stdout.matches('(?m)^[RD]')"
    timeout_seconds: 5
    retries: 3
    retry_delay: 200ms
    fail_action: escalate
    reason: One that reads or writes its store may only be slow.
  - name: where_its_store_is
    type: command
    argv: [curl, -s, -f, -m, "2", "http://127.0.0.1:${params.monitoring_port}/varz"]
    expect: "result.stdout.matches('\"store_dir\": *\"/[^\"]+\"')"
    timeout_seconds: 10
    fail_action: escalate
    reason: It has to be known whether there is room for its streams.
  - name: its_directory
    type: command
    argv: [expr, "${checks.where_its_store_is.stdout.trim()}", ":", '.*"store_dir": *"\(/[^"]*\)"']
    timeout_seconds: 5
    fail_action: escalate
  - name: there_is_room_again
    type: command
    argv: [df, --output=pcent, "${checks.its_directory.stdout.trim()}"]
    expect: "!result.stdout.matches('(9[5-9]|100)%')"
    timeout_seconds: 5
    fail_action: wait
    max_wait_seconds: 30
    reason: While the disk is full the streams would hang again. What may go from it is for a person to say.

steps:
  - name: begin_the_restart
    type: command
    argv: [systemctl, --no-block, restart, "${service.unit}"]
    timeout_seconds: 20
    fail_action: escalate
  - name: it_has_ended_by_itself
    type: systemd_unit
    unit: ${service.unit}
    operation: check
    expect: result.active_state == 'active' && result.main_pid != checks.it_runs.main_pid
    retries: 10
    retry_delay: 500ms
    fail_action: warn
    reason: Where its streams hang it often hears that it is to end, and waits for them.
  - name: how_far_it_is
    type: systemd_unit
    unit: ${service.unit}
    operation: check
    expect: has(result.active_state)
    fail_action: escalate
  - name: end_what_hangs
    type: command
    when: steps.how_far_it_is.active_state == 'deactivating'
    argv: [systemctl, kill, --signal=KILL, "${service.unit}"]
    timeout_seconds: 20
    fail_action: escalate
    reason: systemd would do the same after a minute and a half, and starts it then.

verification:
  - name: its_streams_answer
    type: command
    argv: [curl, -s, -f, -m, "2", "http://127.0.0.1:${params.monitoring_port}/jsz"]
    expect: result.stdout.contains('"streams"') && !result.stdout.matches('"disabled":[ ]*true')
    expect_exit: [0, 7, 22, 28, 52, 56]
    timeout_seconds: 5
    retries: 60
    retry_delay: 500ms
  - name: its_unit_is_active
    type: systemd_unit
    unit: ${service.unit}
    expect_state: active
    hold: 1s

no_rollback_reason: A start can't be undone; if the server does not come back, a person is told.
