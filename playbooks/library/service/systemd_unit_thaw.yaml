metadata:
  name: systemd_unit_thaw
  version: "2.0.0"
  summary: Thaw a service whose control group is frozen.
  description: >
    A service hangs because its control group is frozen: the unit is active (running) and yet no
    request is answered, health checks time out with no answer, every process of it sits still at no
    CPU, and `systemctl status` shows "(frozen)". A backup, snapshot or checkpoint that froze it did
    not thaw it again. Thaws the unit; nothing is restarted and no state is lost.
  tags: [systemd, cgroup, freezer, frozen, hang]
  impact: routine
  requires: [systemctl >= 246]
  idempotent: true
  services: []
  not_when:
    - the process is stopped by a signal
    - a backup or snapshot is still running
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: check.state, direction: above }
    events:
      - { kind: health_check_failed, cause: timeout }
    logs:
      - "\\bfrozen\\b|freezer"
  proof: linted
  scope: service
  max_duration: 2m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemctl.html#freeze%20PATTERN%E2%80%A6
    - https://docs.kernel.org/admin-guide/cgroup-v2.html

diagnose:
  - { name: unit_is_frozen, type: condition, measures: true, condition: has(facts.unit) && facts.unit.is_frozen }
  - { name: unit_is_active, type: condition, condition: has(facts.unit) && facts.unit.is_active, weight: weak }

pre_execution_checks:
  - { name: still_frozen, type: condition, condition: has(facts.unit) && facts.unit.is_frozen }
  - use: no_copy_is_running

steps:
  - { name: thaw, type: command, argv: [systemctl, thaw, "${service.unit}"] }

verification:
  - { name: unit_is_thawed, type: condition, condition: "!facts.unit.is_frozen" }
  - use: service_is_healthy

no_rollback_reason: Freezing the service again would only stop it from responding.
