metadata:
  name: prometheus_restart
  version: "2.0.0"
  alias_of: service_restart
  remedy: other
  summary: Restart Prometheus after it crashed or stopped responding, and wait until it is ready.
  description: >
    Prometheus hangs or is down: its /-/healthy or /-/ready endpoint on port 9090 refuses or times
    out, graphs and alerts are empty, PrometheusDown or a dead man's switch fires, the process is gone
    or was killed, while its configuration is valid. Restarts Prometheus and waits until it has
    replayed its write-ahead log and answers queries.
  tags: [prometheus, monitoring, restart]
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
    events:
      - { kind: unit_failed, unit: prometheus.service }
    logs:
      - "prometheus(down|jobmissing|notready)"
      - "received SIGTERM, exiting gracefully"
  max_duration: 8m
  proof: proven
  references:
    - https://prometheus.io/docs/prometheus/latest/management_api/

parameters:
  causes: { default: [crashed, hung, stopped] }
  starts_slowly: { default: true }
  unit:
    type: text
    description: The unit. If it is empty, the service's `restart_command` is used.
    from: "has(service.restart_command) && !has(service.unit) ? '' : service.unit"
    default: prometheus.service
    pattern: "([A-Za-z0-9_.@:-]+\\.service)?"
  url:
    type: text
    description: Prometheus's URL, with its path prefix if it has one.
    from: service.url
    default: http://127.0.0.1:9090
    pattern: "https?://[A-Za-z0-9.:/_-]+[A-Za-z0-9]"
  configuration:
    type: text
    description: The configuration file to test, if the unit does not show it.
    from: service.config_path
    default: /etc/prometheus/prometheus.yml
    pattern: "/[A-Za-z0-9_./-]+"

target:
  unit: ${params.unit}

pre_execution_checks:
  - use: service_is_product
    with: { names: "^prometheus([@.0-9]|$)|victoria|thanos" }
  - name: promtool_accepts_config
    type: service
    operation: test_config
    when: "!checks.config_is_valid.tested"
    argv: [promtool, check, config, "${params.configuration}"]
    fail_action: escalate

verification:
  - name: is_ready
    type: http_check
    url: ${params.url}/-/ready
    timeout: 5s
    retries: 60
    expect_status: [200, 401]
    retry_delay: 5s
    reason: Replaying a large write-ahead log takes minutes.
