metadata:
  name: unit_override_command_once
  version: "2.0.0"
  ranked: false
  summary: Add the empty `ExecStart=` line that a unit's override lacks, and start the unit.
  description: >
    A service can't be started any more since somebody gave it another command with `systemctl edit`: "Service has
    more than one ExecStart= setting, which is only allowed for Type=oneshot services. Refusing", "Unit shop.service
    has a bad unit file setting"; its health check gets connection refused. The override lacks the empty ExecStart=
    line that takes the former command away. Puts that line in, so that the new command holds, and starts the service.
  tags: [systemd, override, drop-in, ExecStart, bad-setting]
  impact: change
  idempotent: true
  services: []
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
    events:
      - { kind: unit_down, cause: stopped }
      - { kind: health_check_failed, cause: refused }
    logs:
      - "more than one ExecStart= setting"
      - "bad unit file setting"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.service.html#ExecStart=

parameters:
  unit:
    type: text
    description: The unit that does not start.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  second: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  - { name: systemd_rejects_unit, type: condition, condition: "facts.unit.load_state == 'bad-setting'" }
  - name: override_adds_a_command
    type: inspect
    source: lines
    path: /etc/systemd/system/${params.unit}.d/*.conf
    pattern: ^ExecStart=\s*(\S?)
    select: item.groups[0] != ''
    expect: result.count > 0 && result.items.all(has_command, has_command)

pre_execution_checks:
  - use: severity_warrants_action
  - name: still_rejected
    type: condition
    condition: >-
      facts.unit.load_state == 'bad-setting' && facts.unit.active_state in ['inactive', 'failed'] &&
      facts.unit.unit_file_state != 'disabled'
    reason: A unit that still runs or is disabled is left to the operator who edits it.
  - name: override
    type: inspect
    source: lines
    path: /etc/systemd/system/${params.unit}.d/*.conf
    pattern: ^ExecStart=
    select: item.path
    expect: result.count == 1
    fail_action: escalate
    reason: An operator must choose among several commands.
  - use: config_is_settled
    with: { paths: "${checks.override.items}" }

steps:
  - name: clear_previous_command
    type: file
    operation: replace
    path: ${checks.override.items}
    pattern: ^ExecStart=.
    replacement: ExecStart=\n\0
  - { name: reload_units, type: command, argv: [systemctl, daemon-reload], timeout: 60s }
  - { name: start, type: service, operation: start, timeout: 90s }

verification:
  - use: service_is_healthy

rollback:
  - { name: reload_previous_units, type: command, argv: [systemctl, daemon-reload], timeout: 60s }
