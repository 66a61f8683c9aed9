metadata:
  name: otel_collector_restart
  version: "2.0.0"
  alias_of: service_restart
  remedy: other
  summary: Restart an OpenTelemetry Collector after it crashed or stopped responding.
  description: >
    An OpenTelemetry Collector drops data or is down: its health check on port 13133 fails, "Exporting
    failed. Dropping data", "sending queue is full", "data refused due to high memory usage", traces
    and metrics of the host stop arriving although the backend takes them. Validates the
    collector's configuration and restarts it.
  tags: [opentelemetry, collector, traces, metrics, restart]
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
    events:
      - { kind: unit_failed, unit: "otel*.service" }
    logs:
      - "exporting failed\\. (dropping data|rejecting data)"
      - "sending queue is full"
      - "data refused due to high memory usage"
  max_duration: 5m
  proof: linted
  references:
    - https://opentelemetry.io/docs/collector/troubleshooting/

parameters:
  unit:
    type: text
    description: The unit. If it is empty, the service's `restart_command` is used.
    from: "has(service.restart_command) && !has(service.unit) ? '' : service.unit"
    default: otelcol-contrib.service
    pattern: "([A-Za-z0-9_.@:-]+\\.service)?"
  binary:
    type: text
    description: The installed distribution.
    from: service.collector
    default: otelcol-contrib
    one_of: [otelcol, otelcol-contrib, otelcol-k8s]
  configuration:
    type: text
    description: The configuration file.
    from: service.config_path
    default: /etc/otelcol-contrib/config.yaml
    pattern: "/[A-Za-z0-9_./-]+"
  health_url:
    type: text
    description: The URL of its health_check extension.
    from: service.health_url
    default: http://127.0.0.1:13133/
    pattern: "https?://[A-Za-z0-9.:/_-]+"

target:
  unit: ${params.unit}

pre_execution_checks:
  - use: service_is_product
    with: { names: "otel|opentelemetry" }
  - name: collector_accepts_config
    type: service
    operation: test_config
    argv: [env, "${params.binary}", validate, "--config=${params.configuration}"]
    fail_action: escalate

verification:
  - name: reports_health
    type: http_check
    url: ${params.health_url}
    timeout: 5s
    retries: 60
    hold: 2s
