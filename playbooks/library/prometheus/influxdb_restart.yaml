metadata:
  name: influxdb_restart
  version: "1.1.0"
  description: >
    InfluxDB does not answer: /ping or /health on port 8086 refuses or times out, writes end in
    "engine: cache-max-memory-size exceeded" or "timeout" while its disk has room, influxd is gone or
    was killed for its memory. Restarts InfluxDB, which writes its cache out, and waits until it
    answers.
  tags: [influxdb, timeseries, restart]
  impact: routine
  idempotent: true
  services: [influxdb]
  not_when:
    - no space left on device
    - max series per database exceeded
    - invalid configuration toml
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: systemd.units_failed, direction: above }
      - { metric: process.instances, direction: below }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "cache-max-memory-size exceeded"
      - "unit influx(db|d).service failed"
      - "influxdb.*(unreachable|not responding)"
  scope: service
  max_duration: 8m
  proof: proven
  references:
    - https://docs.influxdata.com/influxdb/v2/api/v2/#operation/GetHealth
    - https://docs.influxdata.com/influxdb/v1/tools/api/#ping-http-endpoint

parameters:
  unit:
    type: text
    description: The unit of InfluxDB, where systemd runs the host.
    from: service.unit
    default: influxdb.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  url:
    type: text
    description: Where InfluxDB is.
    from: service.url
    default: http://127.0.0.1:8086
    pattern: "https?://[A-Za-z0-9.:/_-]+[A-Za-z0-9]"
  data:
    type: text
    description: Its data directory.
    from: service.data_dir
    default: /var/lib/influxdb
    pattern: "/[A-Za-z0-9_./-]+"

diagnose:
  - name: it_does_not_answer
    measures: true
    type: command
    when: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(influx)')"
    argv: [curl, --silent, --insecure, --output, /dev/null, --max-time, "1", --write-out, "%{http_code}", "${params.url}/ping"]
    expect_exit: [0, 7, 28, 52, 56]
    expect: "result.exit == 7 && !has(service.url) && has(service.unit) ? null : result.stdout != '204'"
    timeout: 3500ms
  - name: its_unit_is_down
    type: systemd_unit
    when: "has(service.unit) && !has(service.url) && (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(influx)')"
    unit: ${service.unit}
    expect: "result.active_state != 'active' || result.sub_state == 'exited' ? true : null"
    reason: Where its address is only the usual one, a refusal there says little of it.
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
    condition: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(influx)')"
    reason: No other service is restarted for it. Configure `software` of this service if it is the one.
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: it_needs_help
    type: command
    argv: [curl, --silent, --insecure, --output, /dev/null, --max-time, "10", --write-out, "%{http_code}", "${params.url}/ping"]
    expect_exit: [0, 7, 28, 52, 56]
    expect: result.stdout != '204' || incident.events.exists(e, e.message.contains('cache-max-memory-size'))
    timeout_seconds: 12
    reason: One that answers and takes writes is left alone.
  - name: it_is_asked_where_it_listens
    type: systemd_unit
    when: has(service.unit) && !has(service.url) && checks.it_needs_help.exit == 7
    unit: ${service.unit}
    expect: result.active_state != 'active' || result.sub_state == 'exited'
    timeout_seconds: 10
    fail_action: escalate
    reason: It runs, maybe elsewhere than usual. Configure `url` of this service.
  - name: its_disk_has_room
    type: file
    path: ${params.data}/*
    operation: stat
    expect: result.used_percent == null || result.used_percent < 97.0
    fail_action: escalate
    reason: On a full disk it would fail again.
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run, and on a standby it has to stay down.
  - name: nobody_copies_its_data
    type: command
    when: checks.it_needs_help.exit == 7
    argv: [find, /proc, -mindepth, "3", -maxdepth, "3", -path, "/proc/[0-9]*/fd/*", -lname, "${params.data}/*", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: Nobody listens, and somebody has its files open. It may be reading them as it starts, or they are being copied.

steps:
  - name: forget_its_failures
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: reset_failed
    timeout_seconds: 20
    fail_action: warn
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
  - name: it_answers
    type: http_check
    url: ${params.url}/ping
    expect_status: [200, 204]
    timeout_seconds: 5
    retries: 60
    retry_delay: 5s
    hold: 10s
    reason: With many shards it takes minutes to open them.
  - name: its_unit_stays_active
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    expect_state: active
    retries: 10
    retry_delay: 1s
    hold: 2s

no_rollback_reason: A restart can't be undone; its write-ahead log keeps what was written.
