metadata:
  name: exporter_restart
  version: "1.1.0"
  description: >
    A Prometheus exporter is down or stuck: TargetDown or ExporterDown fires, up is 0 for its job,
    scrapes of its /metrics end in "connection refused" or "context deadline exceeded", the exporter's
    process is gone, while what it measures is fine. Restarts the exporter and waits until /metrics
    has samples again.
  tags: [prometheus, exporter, metrics, scrape]
  impact: routine
  idempotent: true
  services: [exporter, node-exporter, node_exporter, blackbox-exporter, process-exporter, statsd-exporter]
  not_when:
    - prometheus server down
    - alertmanager down
    - no space left on device
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: up, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: process.instances, direction: below }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "health check .*exporter.* fails"
      - "unit [a-z_-]*exporter[a-z_.-]* failed"
      - "targetdown|exporter ?(is )?down"
      - "scrape .*(context deadline exceeded|connection refused)"
  max_route: execute
  scope: service
  max_duration: 4m
  proof: proven
  references:
    - https://prometheus.io/docs/instrumenting/exporters/
    - https://prometheus.io/docs/guides/node-exporter/

parameters:
  unit:
    type: text
    description: The unit of the exporter, where systemd runs the host.
    from: service.unit
    default: prometheus-node-exporter.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  metrics_url:
    type: text
    description: Where it is scraped.
    from: "has(service.metrics_url) ? service.metrics_url : service.health_url"
    default: http://127.0.0.1:9100/metrics
    pattern: "https?://[A-Za-z0-9.:_-]+/[A-Za-z0-9/_?=&.-]*"

diagnose:
  - name: it_gives_no_metrics
    measures: true
    type: command
    when: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(exporter)') || has(service.metrics_url)"
    argv: [curl, --silent, --insecure, --output, /dev/null, --max-time, "1", --write-out, "%{http_code}", "${params.metrics_url}"]
    expect_exit: [0, 7, 28, 52, 56]
    expect: "result.exit == 7 && !(has(service.metrics_url) || has(service.health_url)) && has(service.unit) ? null : !result.stdout.matches('^(200|401)$')"
    timeout: 3500ms
  - name: its_unit_is_down
    type: systemd_unit
    when: "has(service.unit) && !(has(service.metrics_url) || has(service.health_url)) && (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(exporter)')"
    unit: ${service.unit}
    expect: "result.active_state != 'active' || result.sub_state == 'exited' ? true : null"
    reason: Where its address is only the usual one, a refusal there says little of it.

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: it_is_this_software
    type: condition
    condition: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(exporter)') || has(service.metrics_url)"
    reason: No other service is restarted for it. Configure `software` of this service if it is the one.
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: it_really_gives_none
    type: command
    argv: [curl, --silent, --insecure, --output, /dev/null, --max-time, "10", --write-out, "%{http_code}", "${params.metrics_url}"]
    expect_exit: [0, 7, 28, 52, 56]
    expect: "!result.stdout.matches('^(200|401)$')"
    timeout_seconds: 12
    retries: 1
    retry_delay: 1s
    reason: One that can be scraped is left alone.
  - name: it_is_asked_where_it_listens
    type: systemd_unit
    when: has(service.unit) && !(has(service.metrics_url) || has(service.health_url)) && checks.it_really_gives_none.exit == 7
    unit: ${service.unit}
    expect: result.active_state != 'active' || result.sub_state == 'exited'
    timeout_seconds: 10
    fail_action: escalate
    reason: It runs, maybe elsewhere than usual. Configure `metrics_url` of this service.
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
  - name: it_gives_metrics
    type: http_check
    url: ${params.metrics_url}
    expect_status: [200, 401]
    expect: result.status == 401 || result.body.contains('# TYPE ')
    timeout_seconds: 10
    retries: 20
    retry_delay: 1s
    hold: 2s
  - name: its_unit_stays_active
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    expect_state: active
    retries: 10
    retry_delay: 1s
    hold: 2s

no_rollback_reason: An exporter keeps nothing; it measures anew.
