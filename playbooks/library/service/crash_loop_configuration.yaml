metadata:
  name: crash_loop_configuration
  version: "2.0.0"
  summary: Notify an operator that a service fails at each start because of its configuration.
  description: >
    A service crashes again right after every start because of its configuration: "invalid configuration", "syntax
    error in configuration file", "unknown directive", "cannot bind", "address already in use", "systemd unit
    shop.service failed: result exit-code", a missing file or a wrong permission after a change. Restarting does not
    help; a person has to correct or roll back the change.
  tags: [service, crash, configuration, deploy]
  impact: change
  idempotent: true
  services: []
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.unit_restarts, direction: above }
    events:
      - { kind: unit_failed, result: [exit-code, start-limit-hit, protocol] }
    logs:
      - "(invalid|syntax error in|unknown directive).*(configuration|config|directive)"
      - "address already in use"
      - "\\[emerg\\]"
      - "configuration (file )?test failed"
      - "config[a-z]*( file)?:? (error|invalid|failed)"
  max_route: escalate
  proof: linted

parameters:
  unit:
    type: text
    description: The unit that does not start.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: '[A-Za-z0-9_.@:-]+\.service'

target: { unit: "${params.unit}" }

diagnose:
  - name: fails_at_each_start
    type: condition
    condition: "!facts.unit.is_active && facts.unit.result in ['exit-code', 'start-limit-hit', 'protocol']"
  - name: cause_is_its_configuration
    type: condition
    when: facts.cause.kind != 'port_in_use'
    condition: facts.cause.kind in ['bad_config', 'auth_failed']
    reason: A port that is taken may or may not be an error in the configuration.
  - name: command_is_current
    type: condition
    when: facts.unit.needs_daemon_reload && facts.unit.exit_status == 203
    condition: "!facts.unit.needs_daemon_reload"
    reason: systemd runs the command of an earlier unit file, which `systemd_daemon_reload` treats.
  - name: no_other_repair_applies
    type: journal
    since: 1h
    limit: 40
    expect: >-
      result.lines.exists(line, line.matches('(?i)left-?over process|no private key found in|inconsistencies between'))
      ? false : null
    timeout: 3500ms
    reason: Other playbooks treat leftover processes and certificates that lack their key.
