metadata:
  name: systemd_daemon_reload
  version: "1.1.0"
  description: >
    A unit file on disk is newer than what systemd knows: "The unit file, source configuration file
    or drop-ins changed on disk. Run 'systemctl daemon-reload' to reload units", NeedDaemonReload=yes.
    After a deployment the unit is still started by its old command: "systemd unit shop.service
    failed: result exit-code, exit status 203", "status=203/EXEC", "Failed at step EXEC". Lets systemd read its units anew and
    starts the failed one.
  tags: [systemd, unit, deploy, daemon-reload]
  impact: change
  requires: [systemd-analyze >= 250]
  idempotent: true
  proof: proven
  services: []
  not_when:
    - syntax error in unit file
    - bad unit file setting
  signature:
    series:
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
    events:
      - { kind: unit_failed, exit_status: 203 }
      - { kind: unit_failed, result: exit-code, exit_status: 203 }
    logs:
      - "changed on disk.*daemon-reload"
      - "need(s)? ?daemon-?reload"
      - "(status=203/EXEC|failed at step EXEC|unable to locate executable)"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemctl.html#daemon-reload

parameters:
  unit:
    type: text
    description: The unit that failed, that of the service or the one that systemd told of.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: "[A-Za-z0-9_.@:-]+\\.service"

diagnose:
  - name: systemd_knows_an_older_file
    type: command
    argv: [systemctl, show, --property=NeedDaemonReload, --value, "${params.unit}"]
    expect: result.stdout == 'yes'
  - name: its_program_could_not_be_run
    type: command
    argv: [systemctl, show, --property=ExecMainStatus, --value, "${params.unit}"]
    expect: result.stdout == '203'
  - name: it_failed
    type: systemd_unit
    unit: ${params.unit}
    expect: result.active_state == 'failed' || result.sub_state == 'auto-restart'
    weight: weak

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
  - name: it_needs_to_be_read_anew
    type: command
    argv: [systemctl, show, --property=NeedDaemonReload, --value, "${params.unit}"]
    expect: result.stdout == 'yes'
    timeout_seconds: 10
    reason: Where file and memory agree, reading it again changes nothing.
  - name: the_new_file_is_sound
    type: command
    argv: [systemd-analyze, verify, --recursive-errors=no, "${params.unit}"]
    timeout_seconds: 20
    fail_action: escalate
    reason: A unit file with mistakes has to be corrected by whoever wrote it.
  - name: it_is_down
    type: systemd_unit
    unit: ${params.unit}
    expect: result.active_state != 'active'
    fail_action: escalate
    reason: A unit that runs is restarted by whoever deployed it, when they want it.

steps:
  - name: read_the_units_anew
    type: command
    argv: [systemctl, daemon-reload]
    timeout_seconds: 60
    fail_action: escalate
  - name: forget_the_failure
    type: systemd_unit
    unit: ${params.unit}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: warn
  - name: start_it
    type: systemd_unit
    unit: ${params.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 90
    fail_action: escalate

verification:
  - name: it_stays_active
    type: systemd_unit
    unit: ${params.unit}
    expect_state: active
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 2s

no_rollback_reason: The file on disk is what was deployed; the older one is gone already.
