metadata:
  name: grafana_restart
  version: "1.1.0"
  description: >
    Grafana does not answer: its /api/health on port 3000 refuses, times out or says that its
    database fails, dashboards load forever or end in 502, "database is locked" repeats in its log,
    the grafana-server process is gone. Restarts Grafana and waits until it and its database are
    healthy.
  tags: [grafana, dashboards, restart]
  impact: routine
  idempotent: true
  services: [grafana]
  not_when:
    - datasource unreachable
    - no space left on device
    - failed to parse grafana.ini
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: systemd.units_failed, direction: above }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "unit grafana(-server)?.service failed"
      - "logger=.*database is locked"
      - "grafana(down|requestsfailing)"
  scope: service
  max_duration: 5m
  proof: linted
  references:
    - https://grafana.com/docs/grafana/latest/setup-grafana/start-restart-grafana/
    - https://grafana.com/docs/grafana/latest/developers/http_api/other/#health-api

parameters:
  unit:
    type: text
    description: The unit of Grafana, where systemd runs the host.
    from: service.unit
    default: grafana-server.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  url:
    type: text
    description: Where Grafana is, with its path prefix if it has one.
    from: service.url
    default: http://127.0.0.1:3000
    pattern: "https?://[A-Za-z0-9.:/_-]+[A-Za-z0-9]"

diagnose:
  - name: it_is_not_healthy
    type: command
    when: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(grafana)')"
    argv: [curl, --silent, --insecure, --output, /dev/null, --max-time, "1", --write-out, "%{http_code}", "${params.url}/api/health"]
    expect_exit: [0, 7, 28, 52, 56]
    expect: "result.exit == 7 && !has(service.url) && has(service.unit) ? null : result.stdout != '200'"
    timeout: 3500ms
  - name: its_unit_is_down
    type: systemd_unit
    when: "has(service.unit) && !has(service.url) && (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(grafana)')"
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
    condition: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(grafana)')"
    reason: No other service is restarted for it. Configure `software` of this service if it is the one.
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: it_really_is_not
    type: command
    argv: [curl, --silent, --insecure, --output, /dev/null, --max-time, "10", --write-out, "%{http_code}", "${params.url}/api/health"]
    expect_exit: [0, 7, 28, 52, 56]
    expect: result.stdout != '200'
    timeout_seconds: 12
    retries: 1
    retry_delay: 2s
    reason: One that is healthy is left alone; 503 is what it says when its database fails.
  - name: it_is_asked_where_it_listens
    type: systemd_unit
    when: has(service.unit) && !has(service.url) && checks.it_really_is_not.exit == 7
    unit: ${service.unit}
    expect: result.active_state != 'active' || result.sub_state == 'exited'
    timeout_seconds: 10
    fail_action: escalate
    reason: It runs, maybe elsewhere than usual. Configure `url` of this service.
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run.

steps:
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
  - name: it_is_healthy
    type: http_check
    url: ${params.url}/api/health
    expect: result.body.matches('"database"\\s*:\\s*"ok"')
    timeout_seconds: 5
    retries: 45
    retry_delay: 2s
    hold: 10s
  - name: its_unit_stays_active
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    expect_state: active
    retries: 10
    retry_delay: 1s
    hold: 2s

no_rollback_reason: A restart can't be undone; dashboards and users are in its database.
