metadata:
  name: systemd_unit_thaw
  version: "1.0.0"
  description: >
    A service hangs because its control group is frozen: the unit is active (running) and yet no
    request is answered, health checks time out with no answer, every process of it sits still at no
    CPU, and `systemctl status` shows "(frozen)". A backup, snapshot or checkpoint that froze it did
    not thaw it again. Thaws the unit; nothing is restarted and no state is lost.
  tags: [systemd, cgroup, freezer, frozen, hang]
  impact: routine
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
    logs:
      - "health check .* fails: no answer within"
      - "\\bfrozen\\b|freezer"
  max_route: execute
  proof: linted
  scope: service
  max_duration: 2m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemctl.html#freeze%20PATTERN%E2%80%A6
    - https://docs.kernel.org/admin-guide/cgroup-v2.html

diagnose:
  - name: the_unit_is_frozen
    type: command
    when: has(service.unit)
    argv: [systemctl, show, --property=FreezerState, --value, "${service.unit}"]
    expect: result.stdout in ['frozen', 'freezing']
  - name: it_is_active_all_the_same
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: result.active_state == 'active'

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
  - name: it_has_a_unit
    type: condition
    condition: has(service.unit)
    fail_action: escalate
    reason: Configure `unit` of this service.
  - name: it_is_frozen
    type: command
    argv: [systemctl, show, --property=FreezerState, --value, "${service.unit}"]
    expect: result.stdout in ['frozen', 'freezing']
    timeout_seconds: 10
    fail_action: escalate
    reason: Only what is frozen can be thawed.

steps:
  - name: thaw_it
    type: command
    argv: [systemctl, thaw, "${service.unit}"]
    timeout_seconds: 30
    fail_action: escalate

verification:
  - name: it_runs
    type: command
    argv: [systemctl, show, --property=FreezerState, --value, "${service.unit}"]
    expect: result.stdout == 'running'
    timeout_seconds: 10
    hold: 2s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 2s

no_rollback_reason: A service that serves nobody is in no state to go back to; who froze it on
  purpose sets the tag `maintenance_mode`.
