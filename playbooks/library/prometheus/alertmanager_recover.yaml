metadata:
  name: alertmanager_recover
  version: "2.0.0"
  summary: Restart or reload Alertmanager, restoring its last good configuration if necessary.
  description: >
    Alertmanager is down or can't load its configuration, so that nobody is notified: its /-/healthy
    on port 9093 refuses or hangs, "Loading configuration file failed", AlertmanagerFailedReload or
    AlertmanagerDown fires. Puts the last good configuration back where amtool rejects the present
    one, and starts or reloads Alertmanager.
  tags: [alertmanager, alerts, configuration, restart]
  impact: routine
  idempotent: true
  services: [alertmanager]
  not_when:
    - notification receiver webhook failed
    - no space left on device
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: alertmanager_config_last_reload_successful, direction: below }
      - { metric: check.state, direction: above }
      - { metric: systemd.units_failed, direction: above }
      - { metric: systemd.unit_active, direction: below }
    events:
      - { kind: health_check_failed, service: "*alertmanager*",
          cause: [refused, timeout, process_gone, process_zombie, process_stopped] }
      - { kind: unit_failed, unit: [alertmanager.service, prometheus-alertmanager.service] }
    logs:
      - "loading configuration file failed"
      - "alertmanager(down|failedreload|configinconsistent|clusterdown)"
  max_route: execute
  scope: service
  max_duration: 6m
  proof: proven
  references:
    - https://prometheus.io/docs/alerting/latest/management_api/
    - https://prometheus.io/docs/alerting/latest/configuration/

parameters:
  unit:
    type: text
    description: The unit. If it is empty, the service's `restart_command` is used.
    from: "has(service.restart_command) && !has(service.unit) ? '' : service.unit"
    default: prometheus-alertmanager.service
    pattern: "([A-Za-z0-9_.@:-]+\\.service)?"
  url:
    type: text
    description: Alertmanager's URL, with its path prefix if it has one.
    from: service.url
    default: http://127.0.0.1:9093
    pattern: "https?://[A-Za-z0-9.:/_-]+[A-Za-z0-9]"
  configuration:
    type: text
    description: The configuration file.
    from: service.config_path
    default: /etc/prometheus/alertmanager.yml
    pattern: "/[A-Za-z0-9_./-]+"
  last_good:
    type: text
    description: A copy of the configuration that is known to be valid.
    from: service.config_backup
    default: /etc/prometheus/alertmanager.yml.good
    pattern: "/[A-Za-z0-9_./-]+"
  notification_log:
    type: text
    description: The file that records which notifications were sent.
    from: "service.data_dir + '/nflog'"
    default: /var/lib/prometheus/alertmanager/nflog
    pattern: "/[A-Za-z0-9_./@-]+/nflog"

target:
  unit: ${params.unit}

diagnose:
  - name: is_down
    type: condition
    measures: true
    when: facts.cause.kind != 'none'
    condition: facts.cause.kind in ['crashed', 'hung', 'stopped', 'crash_loop', 'bad_config', 'data_corrupt']

pre_execution_checks:
  - use: service_is_product
    with: { names: alertmanager }
  - use: may_restart
  - name: config
    type: service
    operation: test_config
    argv: [amtool, check-config, "${params.configuration}"]
    expect: result.tested
  - name: last_good_is_valid
    type: service
    operation: test_config
    when: "!checks.config.valid"
    argv: [amtool, check-config, "${params.last_good}"]
    fail_action: escalate
  - name: truncated_log
    type: journal
    when: has(target.unit) && facts.cause.kind in ['crashed', 'crash_loop', 'data_corrupt']
    since: 2m
    pattern: '(?i)level=error .*(err=.?(unexpected EOF|proto: )|notification log)'
    limit: 1
  - name: can_be_repaired
    type: condition
    condition: >-
      facts.cause.kind in ['crashed', 'hung', 'stopped'] || !checks.config.valid ||
      checks.?truncated_log.?count.orValue(0) > 0

steps:
  - name: set_config_aside
    type: file
    impact: change
    when: "!checks.config.valid"
    operation: move_aside
    path: ${params.configuration}
  - name: restore_last_good
    type: file
    impact: change
    when: "!checks.config.valid"
    operation: copy
    source: ${params.last_good}
    path: ${params.configuration}
  - name: set_notification_log_aside
    type: file
    impact: change
    when: checks.?truncated_log.?count.orValue(0) > 0
    operation: move_aside
    path: ${params.notification_log}
    reason: Alerts that still fire are sent once more. Silences are kept.
  - { name: reload, type: service, operation: reload, when: "facts.cause.kind == 'none'" }
  - { name: restart, type: service, operation: restart, when: "facts.cause.kind != 'none'", timeout: 90s }

verification:
  - use: service_is_healthy
  - name: config_is_loaded
    type: http_check
    url: ${params.url}/metrics
    expect_status: [200, 401]
    expect: result.status == 401 || result.body.contains('alertmanager_config_last_reload_successful 1')
    retries: 20

no_rollback_reason: Files that were moved aside are put back. A restart cannot be undone.
