metadata:
  name: systemd_failed_reset
  version: "2.0.0"
  summary: Reset and start a unit that systemd has given up on, if nothing shows a lasting cause.
  description: >
    A systemd unit is in failed state and systemd has given up on it: "Start request repeated too
    quickly", "Failed with result exit-code", "start-limit-hit", "systemd unit shop.service failed:
    result exit-code", the unit entered failed state after several restarts although its cause has
    passed. Resets the failed state and its counter
    and starts the unit again.
  tags: [systemd, unit, failed, start-limit]
  impact: routine
  remedy: generic_restart
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the unit fails because of a mistake in its configuration
  signature:
    series:
      - { metric: systemd.unit_restarts, direction: above }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: "process.instances", direction: below }
      - { metric: health.up, direction: below }
    events:
      - { kind: unit_failed, result: [start-limit-hit, exit-code, signal, protocol, resources] }
    logs:
      - "start request repeated too quickly"
      - "failed with result"
      - "start-limit-hit"
      - "entered failed state"
  scope: service
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.unit.html
    - https://www.freedesktop.org/software/systemd/man/latest/systemctl.html

parameters:
  unit:
    type: text
    description: The unit that failed.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: '[A-Za-z0-9_.@:-]+\.(service|socket|timer|mount|path)'
  log: { obsolete: true }
  half_of_it: { obsolete: true }
  away: { obsolete: true }
  paths: { obsolete: true }
  directory: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  - name: systemd_gave_up
    type: condition
    measures: true
    condition: >-
      has(facts.unit) && facts.unit.is_failed && (facts.unit.hit_start_limit || !params.unit.endsWith('.service'))
    timeout: 3500ms
  - { use: failure_may_have_passed, timeout: 3500ms }

pre_execution_checks:
  - { name: still_failed, type: condition, condition: has(facts.unit) && facts.unit.is_failed }
  - { use: failure_may_have_passed, name: recheck }
  - name: meant_to_run
    type: condition
    condition: >-
      !has(facts.unit.keep_stopped_reason) && !facts.unit.is_transient &&
      facts.?trigger.?activates.?is_loaded.orValue(true)
    fail_action: escalate

steps:
  - name: reset_activated_unit
    type: systemd_unit
    when: has(facts.trigger) && has(facts.trigger.activates) && facts.trigger.activates.unit != params.unit
    unit: ${facts.trigger.activates.unit}
    operation: reset_failed
    fail_action: warn
  - { name: reset, type: systemd_unit, unit: "${params.unit}", operation: reset_failed }
  - name: start_trigger
    type: systemd_unit
    when: has(facts.trigger) && facts.trigger.is_failed && facts.trigger.unit != params.unit
    unit: ${facts.trigger.unit}
    operation: start
    expect_state: active
  - name: start
    type: systemd_unit
    when: "!facts.unit.is_job"
    unit: ${params.unit}
    operation: start
    expect_state: active
    timeout: 90s
    reason: A job is left to its timer or path unit.

verification:
  - { use: service_is_healthy, when: "!facts.unit.is_job", with: { hold: 3s } }
  - { name: trigger_works, type: condition, condition: "!facts.?trigger.?is_failed.orValue(false)" }

no_rollback_reason: The unit had failed. If it fails again, systemd leaves it failed.
