metadata:
  name: systemd_daemon_reload
  version: "2.0.0"
  summary: Reload systemd's units when a unit fails with an outdated command, and start it.
  description: >
    A unit file on disk is newer than what systemd knows: "The unit file, source configuration file or drop-ins
    changed on disk. Run 'systemctl daemon-reload' to reload units", NeedDaemonReload=yes. After a deployment the unit
    is still started by its old command: "systemd unit shop.service failed: result exit-code, exit status 203",
    "status=203/EXEC", "Failed at step EXEC". Lets systemd read its units anew and starts the failed one.
  tags: [systemd, unit, deploy, daemon-reload]
  impact: change
  requires: [systemd-analyze >= 250]
  idempotent: true
  proof: proven
  services: []
  not_when: [syntax error in unit file, bad unit file setting]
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
    description: The unit that does not start.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: '[A-Za-z0-9_.@:-]+\.service'

target: { unit: "${params.unit}" }

diagnose:
  - { name: unit_file_has_changed, type: condition, condition: facts.unit.needs_daemon_reload }
  - { name: program_could_not_run, type: condition, condition: facts.unit.exit_status == 203 }
  - { use: unit_failed_to_run, weight: weak }

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_start_after_repair
  - { name: still_needs_reload, type: condition, condition: facts.unit.needs_daemon_reload }
  - name: unit_file_is_valid
    type: command
    argv: [systemd-analyze, verify, --recursive-errors=no, "${params.unit}"]
    fail_action: escalate

steps:
  - { name: reload_units, type: command, argv: [systemctl, daemon-reload], timeout: 60s }
  - { name: start, type: service, operation: restart, timeout: 90s }

verification:
  - use: service_is_healthy

no_rollback_reason: The previous unit file is no longer on disk.
