metadata:
  name: systemd_start_time_raise
  version: "2.0.0"
  summary: Raise the start timeout of a unit that is busy starting, until the next boot, and restart it.
  description: >
    A service is ended again and again while it still starts: "start operation timed out. Terminating.", "Failed with
    result 'timeout'", "systemd unit shop.service failed: result timeout". It reads, builds or recovers its data as it
    starts, has more of it than before, and TimeoutStartSec is over before it is ready. Gives it more time until the
    next boot, and starts it; what its unit should say is for its owners.
  tags: [systemd, start, timeout, slow, loading, recovery]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - it waits for another host
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
    events:
      - { kind: unit_failed, result: timeout }
      - { kind: health_check_failed, cause: refused }
    logs:
      - "start operation timed out"
      - "result 'timeout"
  max_route: execute
  scope: service
  max_duration: 30m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.service.html#TimeoutStartSec=

parameters:
  unit:
    type: text
    description: The unit that does not start.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  limit:
    type: text
    description: The new start timeout, in systemd's notation.
    default: 15min
    pattern: "[1-9][0-9]*(s|min|h)"
  busy: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  - name: start_timed_out
    type: journal
    since: 30m
    pattern: start operation timed out
    expect: result.count > 0
    timeout: 3500ms
  - { name: is_not_active, type: condition, condition: "!facts.unit.is_active" }

pre_execution_checks:
  - use: severity_warrants_action
  - { name: is_still_not_active, type: condition, condition: "!facts.unit.is_active" }
  - name: may_be_started
    type: condition
    condition: "!has(facts.unit.keep_stopped_reason) && !facts.unit.is_job && !facts.unit.needs_daemon_reload"
    fail_action: escalate
    reason: The unit is meant to stay down, is a job whose timeout an operator chose, or has edits that are not loaded.
  - name: unit
    type: command
    argv: [systemctl, show, "--property=TimeoutStartUSec,CPUUsageNSec", --, "${params.unit}"]
  - name: timeouts
    type: command
    argv: [systemd-analyze, timespan, "${checks.unit.stdout.capture('TimeoutStartUSec=(.+)')}", "${params.limit}"]
  - name: seconds
    type: value
    values:
      timeouts: "checks.timeouts.stdout.captures('s: ([0-9]+)').map(n, double(n) / 1e6)"
      cpu: double('0' + checks.unit.stdout.capture('CPUUsageNSec=([0-9]{1,18})\\b')) / 1e9
    expect: result.timeouts[0] < result.timeouts[1]
    fail_action: escalate
    reason: The unit already has this much time.
  - name: start_is_busy
    type: condition
    condition: >-
      has(facts.activity) && (facts.activity.cpu_percent >= 20 || facts.activity.running_threads > 0) ||
      checks.seconds.cpu >= checks.seconds.timeouts[0] * 0.2
    retries: 12
    fail_action: escalate
    reason: A unit that waits for another host, a lock or a notification would only wait longer.

steps:
  - use: override_unit_setting
    with: { unit: "${params.unit}", file: zz-hale-start-time.conf, setting: "TimeoutStartSec=${params.limit}" }
  # A start that is in progress keeps its old timeout.
  - { name: restart, type: service, operation: restart, timeout: 16m }

verification:
  - use: service_is_healthy

rollback:
  - { use: remove_unit_override, with: { unit: "${params.unit}", file: zz-hale-start-time.conf } }
