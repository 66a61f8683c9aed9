metadata:
  name: prometheus_config_rollback
  version: "1.0.1"
  description: >
    Prometheus can't load its configuration: "Error reloading config", "couldn't load configuration
    (--config.file=", "parsing YAML file prometheus.yml", PrometheusBadConfig fires, the last reload
    was not successful, so that it runs on with an old state or does not start. Sets the broken file
    aside, puts the last good copy in its place where promtool accepts that one, and reloads.
  tags: [prometheus, configuration, reload, rollback]
  impact: change
  idempotent: true
  services: [prometheus]
  not_when:
    - alertmanager configuration
    - opening storage failed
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
  proof: linted
  references:
    - https://prometheus.io/docs/prometheus/latest/configuration/configuration/
    - https://prometheus.io/docs/prometheus/latest/command-line/promtool/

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
  last_good:
    type: text
    description: The copy that is known to be good, as the last deployment left it.
    from: service.config_backup
    default: /etc/prometheus/prometheus.yml.good
    pattern: "/[A-Za-z0-9_./-]+"

diagnose:
  - name: its_configuration_is_broken
    measures: true
    type: command
    argv: [promtool, check, config, "${params.configuration}"]
    expect_exit: 1
    timeout: 3500ms
  - name: the_last_good_one_is_there
    type: command
    argv: [promtool, check, config, "${params.last_good}"]
    timeout: 3500ms

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: its_configuration_does_not_load
    type: command
    argv: [promtool, check, config, "${params.configuration}"]
    expect_exit: 1
    timeout_seconds: 30
    reason: A configuration that promtool accepts is not taken away.
  - name: the_last_good_one_loads
    type: command
    argv: [promtool, check, config, "${params.last_good}"]
    timeout_seconds: 30
    fail_action: escalate
    reason: Without a good copy a person has to correct the file.
  - name: whether_it_runs
    type: command
    argv: [curl, --silent, --insecure, --output, /dev/null, --max-time, "5", --write-out, "%{http_code}", "${params.url}/-/healthy"]
    expect_exit: [0, 7, 28, 52, 56]
    timeout_seconds: 8
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run.

steps:
  - name: set_the_broken_one_aside
    type: command
    argv: [cp, --archive, --no-target-directory, "${params.configuration}", "${params.configuration}.${incident.id}"]
    timeout_seconds: 10
    reason: For whoever made the change.
  - name: put_the_last_good_one_in_place
    type: command
    argv: [cp, --no-target-directory, "${params.last_good}", "${params.configuration}"]
    timeout_seconds: 10
    reason: Its owner and mode stay as they were.
  - name: reload_by_command
    type: command
    when: checks.whether_it_runs.stdout in ['200', '401'] && has(service.reload_command)
    argv: ["${service.reload_command}"]
    timeout_seconds: 30
  - name: reload_the_unit
    type: systemd_unit
    when: checks.whether_it_runs.stdout in ['200', '401'] && !has(service.reload_command)
    unit: ${params.unit}
    operation: reload
    timeout_seconds: 30
  - name: forget_its_failures
    type: systemd_unit
    when: "!(checks.whether_it_runs.stdout in ['200', '401']) && (has(service.unit) || !has(service.restart_command))"
    unit: ${params.unit}
    operation: reset_failed
    timeout_seconds: 20
    fail_action: warn
  - name: start_the_unit
    type: systemd_unit
    when: "!(checks.whether_it_runs.stdout in ['200', '401']) && (has(service.unit) || !has(service.restart_command))"
    unit: ${params.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 60
  - name: start_by_command
    type: command
    when: "!(checks.whether_it_runs.stdout in ['200', '401']) && !has(service.unit) && has(service.restart_command)"
    argv: ["${service.restart_command}"]
    timeout_seconds: 60

verification:
  - name: it_is_ready
    type: http_check
    url: ${params.url}/-/ready
    expect_status: [200, 401]
    timeout_seconds: 5
    retries: 40
    retry_delay: 3s
    hold: 2s
  - name: it_runs_with_it
    type: http_check
    url: ${params.url}/api/v1/status/runtimeinfo
    expect_status: [200, 401]
    expect: result.status == 401 || result.body.contains('"reloadConfigSuccess":true')
    timeout_seconds: 5
    retries: 10
    retry_delay: 1s
    hold: 2s

rollback:
  - name: the_changed_file_again
    type: command
    argv: [cp, --no-target-directory, "${params.configuration}.${incident.id}", "${params.configuration}"]
    undoes: put_the_last_good_one_in_place
    timeout_seconds: 10
