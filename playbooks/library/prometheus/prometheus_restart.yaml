metadata:
  name: prometheus_restart
  version: "1.3.0"
  description: >
    Prometheus hangs or is down: its /-/healthy or /-/ready endpoint on port 9090 refuses or times
    out, graphs and alerts are empty, PrometheusDown or a dead man's switch fires, the process is gone
    or was killed, while its configuration is valid. Restarts Prometheus and waits until it has
    replayed its write-ahead log and answers queries.
  tags: [prometheus, monitoring, restart]
  impact: routine
  idempotent: true
  services: [prometheus]
  aliases: [victoriametrics, thanos]
  not_when:
    - error loading config
    - opening storage failed
    - no space left on device
    - exporter target down
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: systemd.units_failed, direction: above }
      - { metric: process.instances, direction: below }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "unit prometheus.service failed"
      - "prometheus(down|jobmissing|notready)"
      - "received SIGTERM, exiting gracefully"
  max_route: execute
  scope: service
  max_duration: 8m
  proof: proven
  references:
    - https://prometheus.io/docs/prometheus/latest/management_api/

parameters:
  unit:
    type: text
    description: The unit of Prometheus, where systemd runs the host.
    from: service.unit
    default: prometheus.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  url:
    type: text
    description: Where Prometheus is, with its path prefix if it has one.
    from: service.url
    default: http://127.0.0.1:9090
    pattern: "https?://[A-Za-z0-9.:/_-]+[A-Za-z0-9]"
  configuration:
    type: text
    description: Its configuration file.
    from: service.config_path
    default: /etc/prometheus/prometheus.yml
    pattern: "/[A-Za-z0-9_./-]+"

diagnose:
  - name: it_does_not_answer
    measures: true
    type: command
    when: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(prometheus|victoria|thanos)')"
    argv: [curl, --silent, --insecure, --output, /dev/null, --max-time, "1", --write-out, "%{http_code}", "${params.url}/-/healthy"]
    expect_exit: [0, 7, 28, 52, 56]
    expect: "result.exit == 7 && !has(service.url) && has(service.unit) ? null : !result.stdout.matches('^(200|401)$')"
    timeout: 3500ms
  - name: its_unit_is_down
    type: systemd_unit
    when: "has(service.unit) && !has(service.url) && (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(prometheus|victoria|thanos)')"
    unit: ${service.unit}
    expect: "result.active_state != 'active' || result.sub_state == 'exited' ? true : null"
    reason: Where its address is only the usual one, a refusal there says little of it.
  - name: its_configuration_is_valid
    type: command
    argv: [promtool, check, config, --syntax-only, "${params.configuration}"]
    timeout: 3500ms
  - name: its_storage_is_not_blamed
    type: condition
    condition: "!incident.events.exists(e, e.message.matches('opening storage failed|unsequential head chunk files|corruption in segment'))"
  - name: it_may_open_its_files
    type: command
    argv: [journalctl, --unit, "${params.unit}", --lines=50, --reverse, --since=-15min, --output=cat, --quiet, --no-pager]
    expect: "result.stdout.matches('(?i)(permission denied([^ ]| [^f]|$)|invalid permissions|(errno|errcode|error number):? 13|by owner only)') || incident.events.exists(e, e.message.matches('invalid permissions')) ? false : null"
    timeout: 3500ms
    reason: What may not open its files does not start, however often it is tried.

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: it_is_this_software
    type: condition
    condition: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(prometheus|victoria|thanos)')"
    reason: No other service is restarted for it. Configure `software` of this service if it is the one.
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: it_really_does_not_answer
    type: command
    argv: [curl, --silent, --insecure, --output, /dev/null, --max-time, "5", --write-out, "%{http_code}", "${params.url}/-/healthy"]
    expect_exit: [0, 7, 28, 52, 56]
    expect: "!result.stdout.matches('^(200|401)$')"
    timeout_seconds: 8
    retries: 2
    retry_delay: 2s
    reason: One that answers is not restarted; replaying its log takes time.
  - name: it_is_asked_where_it_listens
    type: systemd_unit
    when: has(service.unit) && !has(service.url) && checks.it_really_does_not_answer.exit == 7
    unit: ${service.unit}
    expect: result.active_state != 'active' || result.sub_state == 'exited'
    timeout_seconds: 10
    fail_action: escalate
    reason: It runs, maybe elsewhere than usual. Configure `url` of this service.
  - name: its_configuration_loads
    type: command
    argv: [promtool, check, config, "${params.configuration}"]
    timeout_seconds: 30
    fail_action: escalate
    reason: With a broken configuration it would not start again.
  - name: its_storage_opens
    type: condition
    condition: "!incident.events.exists(e, e.message.matches('opening storage failed|unsequential head chunk files|corruption in segment'))"
    fail_action: escalate
    reason: With a damaged storage it would not start either.
  - name: it_did_not_just_stop_at_its_storage
    type: command
    when: has(service.unit)
    argv: [journalctl, --unit, "${service.unit}", --lines=60, --reverse, --since=-2min, --output=cat, --quiet, --no-pager]
    expect: "!result.stdout.matches('opening storage failed|unsequential head chunk files|corruption in segment')"
    timeout_seconds: 10
    reason: Its first start after the damage may have ended only since the decision.
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run, and on a standby it has to stay down.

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
  - name: it_is_ready
    type: http_check
    url: ${params.url}/-/ready
    expect_status: [200, 401]
    timeout_seconds: 5
    retries: 60
    retry_delay: 5s
    hold: 2s
    reason: A large write-ahead log takes minutes to replay.
  - name: queries_are_answered
    type: http_check
    url: ${params.url}/api/v1/query?query=vector(1)
    expect_status: [200, 401]
    timeout_seconds: 10
    retries: 5
    retry_delay: 1s
  - name: its_unit_stays_active
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    expect_state: active
    retries: 10
    retry_delay: 1s
    hold: 2s

no_rollback_reason: A restart can't be undone; what was scraped is in its write-ahead log.
