metadata:
  name: otel_collector_restart
  version: "1.0.4"
  description: >
    An OpenTelemetry Collector drops data or is down: its health check on port 13133 fails, "Exporting
    failed. Dropping data", "sending queue is full", "data refused due to high memory usage", traces
    and metrics of the host stop arriving although the backend takes them. Validates the
    collector's configuration and restarts it.
  tags: [opentelemetry, collector, traces, metrics]
  impact: routine
  idempotent: true
  services: [otel-collector, otelcol, otelcol-contrib, opentelemetry-collector]
  not_when:
    - backend unavailable rejects
    - cannot unmarshal configuration
  signature:
    series:
      - { metric: "otelcol_exporter_send_failed_*", direction: above }
      - { metric: "otelcol_exporter_queue_size", direction: above }
      - { metric: "otelcol_receiver_refused_*", direction: above }
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "exporting failed\\. (dropping data|rejecting data)"
      - "sending queue is full"
      - "data refused due to high memory usage"
      - "unit otel[a-z-]*.service failed"
  scope: service
  max_duration: 5m
  proof: linted
  references:
    - https://opentelemetry.io/docs/collector/troubleshooting/

parameters:
  unit:
    type: text
    description: The unit of the collector, where systemd runs the host.
    from: service.unit
    default: otelcol-contrib.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  binary:
    type: text
    description: Which distribution is installed.
    from: service.collector
    default: otelcol-contrib
    one_of: [otelcol, otelcol-contrib, otelcol-k8s]
  configuration:
    type: text
    description: Its configuration file.
    from: service.config_path
    default: /etc/otelcol-contrib/config.yaml
    pattern: "/[A-Za-z0-9_./-]+"
  health_url:
    type: text
    description: Its health_check extension.
    from: service.health_url
    default: http://127.0.0.1:13133/
    pattern: "https?://[A-Za-z0-9.:/_-]+"

diagnose:
  - name: it_is_not_healthy
    type: command
    when: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(otel|opentelemetry)')"
    argv: [curl, --silent, --output, /dev/null, --max-time, "1", --write-out, "%{http_code}", "${params.health_url}"]
    expect_exit: [0, 7, 28, 52, 56]
    expect: result.stdout != '200'
    timeout: 3500ms
    weight: weak

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: it_is_this_software
    type: condition
    condition: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(otel|opentelemetry)')"
    reason: No other service is restarted for it. Configure `software` of this service if it is the one.
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: its_configuration_is_valid
    type: command
    argv: [env, "${params.binary}", validate, "--config=${params.configuration}"]
    timeout_seconds: 30
    fail_action: escalate
    reason: With a broken configuration it would not start again.
  - name: it_needs_help
    type: condition
    condition: >-
      incident.anomalies.exists(a, a.metric == 'health.up' || a.metric.startsWith('otelcol_'))
      || incident.events.size() > 0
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
    url: ${params.health_url}
    timeout_seconds: 5
    retries: 30
    retry_delay: 2s
    hold: 20s
  - name: it_drops_nothing
    type: log_check
    when: has(service.log_path)
    path: ${service.log_path}
    pattern: "exporting failed\\. dropping data|sending queue is full"
    max_count: 0
    retries: 2
    retry_delay: 10s
    fail_action: warn
  - name: its_unit_stays_active
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    expect_state: active
    retries: 10
    retry_delay: 1s
    hold: 2s

no_rollback_reason: A restart can't be undone; what was queued in memory had no way out.
