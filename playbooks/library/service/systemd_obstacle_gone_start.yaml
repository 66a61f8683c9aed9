metadata:
  name: systemd_obstacle_gone_start
  version: "2.0.0"
  alias_of: service_restart
  replace_diagnose: true
  summary: Start a failed service whose missing file, permission or port is available again.
  description: >
    A service could not start for a moment, systemd gave up on it, and what was in its way has gone since: "Start
    request repeated too quickly", "systemd unit shop.service failed: result exit-code". A deployment had moved its
    program, its working directory or its settings away and put them back: "Failed to locate executable: No such
    file or directory", "Changing to the requested working directory failed", "Failed to load environment files". A
    file was closed to it and is open again: "Permission denied". Its port was taken and is free: "Address already
    in use". Starts it once more.
  tags: [systemd, start-limit, deployment, start]
  remedy: generic_restart
  proof: proven
  services: []
  not_when:
    - no space left on device
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
    events:
      - { kind: unit_failed, result: [exit-code, resources, start-limit-hit] }
      - { kind: health_check_failed, cause: refused }
    logs:
      - "no such file or directory|ENOENT|permission denied|EACCES|address already in use|EADDRINUSE"
      - "step (EXEC|CHDIR|NAMESPACE)|(FileNotFound|Permission)Error"
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.unit.html#StartLimitIntervalSec=interval
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.exec.html#Process%20Exit%20Codes

parameters:
  unit:
    type: text
    description: The unit that does not start.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  causes: { default: [crashed] }
  its_port_was_taken: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  - name: obstacle_is_gone
    type: condition
    measures: true
    weight: decisive
    recheck: true
    condition: >-
      facts.cause.kind == 'crashed' &&
      facts.cause.?cleared.orValue('none') in ['missing_file', 'permission_denied', 'port_in_use']
    timeout: 3500ms

pre_execution_checks:
  - name: failed_and_obstacle_is_gone
    type: condition
    condition: facts.unit.is_failed && !facts.unit.is_job && has(facts.cause.cleared)
