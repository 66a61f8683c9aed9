metadata:
  name: systemd_unit_restart
  version: "2.0.0"
  alias_of: service_restart
  replace_diagnose: true
  summary: Restart a systemd unit that has failed and has no health URL.
  description: >
    A systemd unit has failed and nobody starts it again: "systemd unit shop.service failed: result
    signal", "Main process exited, code=killed, status=9/KILL", "code=dumped, status=11/SEGV",
    "Failed with result 'core-dump'", a watchdog or start timeout; it is listed as failed and its
    users get connection refused. Looks into its journal and, unless that speaks of configuration,
    clears the failed state and starts the unit again, once.
  tags: [systemd, unit, failed, crash, restart]
  remedy: generic_restart
  services: []
  not_when:
    - syntax error in configuration
    - start request repeated too quickly
    - killed by the OOM killer
  signature:
    series:
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: node_systemd_unit_state, direction: above }
      - { metric: health.up, direction: below }
    events:
      - { kind: unit_failed, result: [signal, core-dump, watchdog, timeout, exit-code] }
      - { kind: unit_down, cause: [exited, stopped] }
    logs:
      - "main process exited, code=(killed|dumped)"
      - "failed with result '?(signal|core-dump|watchdog|timeout)"
  proof: proven
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemctl.html
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.service.html

parameters:
  unit:
    type: text
    description: The unit that failed.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  causes: { default: [crashed, stopped] }
  max_recurrence: { default: 20 }
  directory: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  # With a health URL, service_restart applies. A transient unit disappears when its failure is cleared.
  - name: unit_is_down
    type: condition
    measures: true
    condition: >-
      facts.cause.kind in params.causes && !has(service.health_url) && has(facts.unit) && !facts.unit.is_transient
