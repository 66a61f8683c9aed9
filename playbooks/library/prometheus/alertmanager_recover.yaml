metadata:
  name: alertmanager_recover
  version: "1.0.5"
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
    logs:
      - "health check .* of \\S*alertmanager\\S* fails: (connection refused|no answer|its process)"
      - "loading configuration file failed"
      - "unit (prometheus-)?alertmanager.service failed"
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
    description: The unit of Alertmanager, where systemd runs the host.
    from: service.unit
    default: prometheus-alertmanager.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  url:
    type: text
    description: Where Alertmanager is, with its path prefix if it has one.
    from: service.url
    default: http://127.0.0.1:9093
    pattern: "https?://[A-Za-z0-9.:/_-]+[A-Za-z0-9]"
  configuration:
    type: text
    description: Its configuration file.
    from: service.config_path
    default: /etc/prometheus/alertmanager.yml
    pattern: "/[A-Za-z0-9_./-]+"
  last_good:
    type: text
    description: The copy that is known to be good, as the last deployment left it.
    from: service.config_backup
    default: /etc/prometheus/alertmanager.yml.good
    pattern: "/[A-Za-z0-9_./-]+"
  notification_log:
    type: text
    description: Where it keeps whom it told of what, so that it tells nobody twice.
    from: service.data_dir + '/nflog'
    default: /var/lib/prometheus/alertmanager/nflog
    pattern: "/[A-Za-z0-9_./@-]+/nflog"

diagnose:
  - name: it_is_down_or_its_configuration_is_broken
    type: command
    when: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(alertmanager)')"
    argv: [curl, --silent, --insecure, --output, /dev/null, --max-time, "1", --write-out, "%{http_code}", "${params.url}/-/healthy"]
    expect_exit: [0, 7, 28, 52, 56]
    expect: "!result.stdout.matches('^(200|401)$')"
    timeout: 3500ms
    weight: weak
  - name: a_torn_file_keeps_it_down
    type: command
    when: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(alertmanager)')"
    argv: [journalctl, --unit, "${params.unit}", --lines=50, --reverse, --since=-15min, --output=cat, --quiet, --no-pager]
    expect: "result.stdout.matches('(?i)level=error .*(err=.?(unexpected EOF|proto: )|notification log)') ? true : null"
    timeout: 3500ms
    reason: It does not start with a notification log that a crash left unfinished, however often it is tried.

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: it_is_this_software
    type: condition
    condition: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(alertmanager)')"
    reason: No other service is restarted for it. Configure `software` of this service if it is the one.
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: whether_it_runs
    type: command
    argv: [curl, --silent, --insecure, --output, /dev/null, --max-time, "5", --write-out, "%{http_code}", "${params.url}/-/healthy"]
    expect_exit: [0, 7, 28, 52, 56]
    timeout_seconds: 8
  - name: whether_its_configuration_loads
    type: command
    argv: [amtool, check-config, "${params.configuration}"]
    expect_exit: [0, 1]
    timeout_seconds: 20
  - name: something_is_wrong
    type: condition
    condition: "!(checks.whether_it_runs.stdout in ['200', '401']) || checks.whether_its_configuration_loads.exit != 0"
    reason: One that runs with a good configuration needs nothing.
  - name: the_last_good_one_loads
    type: command
    when: checks.whether_its_configuration_loads.exit != 0
    argv: [amtool, check-config, "${params.last_good}"]
    timeout_seconds: 20
    fail_action: escalate
    reason: Without a good copy a person has to correct the file.
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run, and on a standby it has to stay down.

steps:
  - name: set_the_broken_one_aside
    impact: change
    type: command
    when: checks.whether_its_configuration_loads.exit != 0
    argv: [cp, --archive, --no-target-directory, "${params.configuration}", "${params.configuration}.${incident.id}"]
    timeout_seconds: 10
    reason: For whoever made the change.
  - name: put_the_last_good_one_in_place
    impact: change
    type: command
    when: checks.whether_its_configuration_loads.exit != 0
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
    fail_action: warn
    reason: What may have kept it down is looked at next.
  - name: start_by_command
    type: command
    when: "!(checks.whether_it_runs.stdout in ['200', '401']) && !has(service.unit) && has(service.restart_command)"
    argv: ["${service.restart_command}"]
    timeout_seconds: 60
  # A crash may leave the file torn in which it keeps whom it told of what, and it does not start with that.
  - name: it_comes_up
    type: http_check
    when: "!(checks.whether_it_runs.stdout in ['200', '401'])"
    url: ${params.url}/-/ready
    expect_status: [200, 401]
    timeout_seconds: 5
    retries: 6
    retry_delay: 500ms
    fail_action: warn
  - name: what_its_journal_says
    type: command
    when: "!(checks.whether_it_runs.stdout in ['200', '401', '503']) && !(steps.?it_comes_up.?status.orValue(0) in [200, 401])"
    argv: [journalctl, --unit, "${params.unit}", --lines=20, --reverse, --since=-1min, --output=cat, --quiet, --no-pager]
    timeout_seconds: 10
    fail_action: warn
  - name: what_its_log_says
    type: command
    when: has(service.log_path) && has(steps.what_its_journal_says)
    argv: [tail, "--lines=5", "${service.log_path}"]
    timeout_seconds: 5
    fail_action: warn
  - name: set_its_torn_notification_log_aside
    impact: change
    type: command
    when: >-
      (steps.?what_its_journal_says.?stdout.orValue('') + steps.?what_its_log_says.?stdout.orValue(''))
      .matches('(?i)level=error .*(err=.?(unexpected EOF|proto: )|notification log)')
    argv: [mv, --no-clobber, --no-target-directory, "${params.notification_log}", "${params.notification_log}.${incident.id}"]
    timeout_seconds: 10
    reason: Without it people are told once more of what still fires. Its silences stay as they are.
  - name: forget_that_it_failed_again
    type: systemd_unit
    when: has(steps.set_its_torn_notification_log_aside) && (has(service.unit) || !has(service.restart_command))
    unit: ${params.unit}
    operation: reset_failed
    timeout_seconds: 20
    fail_action: warn
  - name: start_it_without
    type: systemd_unit
    when: has(steps.set_its_torn_notification_log_aside) && (has(service.unit) || !has(service.restart_command))
    unit: ${params.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 60

verification:
  - name: it_is_ready
    type: http_check
    url: ${params.url}/-/ready
    expect_status: [200, 401]
    timeout_seconds: 5
    retries: 40
    retry_delay: 1s
    hold: 2s
  - name: its_configuration_is_in_force
    type: http_check
    url: ${params.url}/metrics
    expect_status: [200, 401]
    expect: result.status == 401 || result.body.contains('alertmanager_config_last_reload_successful 1')
    timeout_seconds: 5
    retries: 10
    retry_delay: 1s
    hold: 2s
  - name: its_interface_answers
    type: http_check
    url: ${params.url}/api/v2/status
    expect_status: [200, 401]
    timeout_seconds: 5
    retries: 5

rollback:
  - name: the_changed_file_again
    type: command
    when: checks.whether_its_configuration_loads.exit != 0
    argv: [cp, --no-target-directory, "${params.configuration}.${incident.id}", "${params.configuration}"]
    undoes: put_the_last_good_one_in_place
    timeout_seconds: 10
  - name: its_notification_log_again
    type: command
    argv: [mv, --no-target-directory, "${params.notification_log}.${incident.id}", "${params.notification_log}"]
    undoes: set_its_torn_notification_log_aside
    timeout_seconds: 10
    fail_action: warn
    reason: It was not what kept it down.
