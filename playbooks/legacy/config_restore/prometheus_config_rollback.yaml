metadata:
  name: prometheus_config_rollback
  version: "2.0.0"
  ranked: false
  summary: Restore the last good configuration of Prometheus, and reload or start it.
  description: >
    Prometheus can't load its configuration: "Error reloading config", "couldn't load configuration (--config.file=",
    "parsing YAML file prometheus.yml", PrometheusBadConfig fires, the last reload was not successful, so that it runs
    on with an old state or does not start. Sets the broken file aside, puts the last good copy in its place where
    promtool accepts that one, and reloads.
  tags: [prometheus, configuration, reload, rollback]
  impact: change
  idempotent: true
  services: [prometheus]
  not_when: [alertmanager configuration, opening storage failed]
  signature:
    series:
      - { metric: prometheus_config_last_reload_successful, direction: below }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: health.up, direction: below }
    logs:
      - "error (re)?loading config"
      - "couldn't load configuration \\(--config.file"
      - "prometheus(badconfig|configreloadfailed|configurationreloadfail)"
  max_route: execute
  scope: service
  max_duration: 8m
  references:
    - https://prometheus.io/docs/prometheus/latest/configuration/configuration/
    - https://prometheus.io/docs/prometheus/latest/command-line/promtool/

parameters:
  unit:
    type: text
    description: The server's unit.
    from: service.unit
    default: prometheus.service
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  url:
    type: text
    description: The URL of Prometheus, with its path prefix if it has one.
    from: service.url
    default: http://127.0.0.1:9090
    pattern: https?://[A-Za-z0-9.:/_-]+[A-Za-z0-9]
  configuration:
    type: text
    description: The main configuration file.
    from: service.config_path
    default: /etc/prometheus/prometheus.yml
    pattern: /[A-Za-z0-9_./@-]+
  last_good:
    type: text
    description: The copy that the last good deployment left.
    from: service.config_backup
    default: /etc/prometheus/prometheus.yml.good
    pattern: /[A-Za-z0-9_./-]+

target:
  unit: "${has(service.unit) || !has(service.restart_command) ? params.unit : null}"
  config_test: "${['promtool', 'check', 'config', params.configuration]}"

diagnose:
  - { use: config_is_rejected, measures: true }
  - name: good_copy_exists
    type: service
    operation: test_config
    argv: [promtool, check, config, "${params.last_good}"]
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - use: config_is_still_rejected
  - name: copy_is_valid
    type: service
    operation: test_config
    argv: [promtool, check, config, "${params.last_good}"]
    fail_action: escalate
    reason: Without a good copy, an operator must correct the file.
  - name: not_meant_to_stay_down
    type: condition
    condition: "!has(facts.unit) || !has(facts.unit.keep_stopped_reason)"
    fail_action: escalate
  - name: health
    type: command
    argv: [curl, --silent, --insecure, --output, /dev/null, --max-time, "5", "${params.url}/-/healthy"]
    expect_exit: [0, 7]
    fail_action: escalate
    reason: It must either respond (0) or refuse the connection (7).

steps:
  - use: restore_config_copy
    with: { file: "${params.configuration}", copy: "${params.last_good}" }
  - { name: reload, type: service, when: checks.health.exit == 0, operation: reload }
  - { name: start, type: service, when: checks.health.exit != 0, operation: start, timeout: 60s }

verification:
  - name: is_ready
    type: http_check
    url: ${params.url}/-/ready
    expect_status: [200, 401]
    timeout: 5s
    retries: 40
    retry_delay: 3s
    hold: 2s
  - name: config_is_loaded
    type: http_check
    url: ${params.url}/api/v1/status/runtimeinfo
    expect_status: [200, 401]
    expect: result.status == 401 || result.body.contains('"reloadConfigSuccess":true')
    timeout: 5s
    retries: 10
    hold: 2s
