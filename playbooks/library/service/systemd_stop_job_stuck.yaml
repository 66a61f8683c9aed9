metadata:
  name: systemd_stop_job_stuck
  version: "2.0.0"
  summary: Kill a unit that hangs while it stops for a restart, and start it.
  description: >
    A unit hangs while it stops: "A stop job is running for ... (no limit)", the state is deactivating (stop-sigterm),
    a restart of the service never ends, the process ignores SIGTERM and clients get connection refused or no answer.
    Ends what is left of the unit with SIGKILL after it had its time, so that systemd can finish the job, and starts
    the service again.
  tags: [systemd, stop, timeout, hang, restart]
  impact: change
  idempotent: true
  services: []
  not_when: [the database writes its checkpoint while it shuts down]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: systemd.unit_active, direction: below }
    events:
      - { kind: unit_down, cause: stopping }
    logs:
      - "(stop|restart) job is running"
      - "stop-sigterm|final-sigterm"
      - "state 'stop-sigterm' timed out"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 15m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.kill.html
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.service.html#TimeoutStopSec=

parameters:
  patience:
    type: duration
    description: How much longer it may take to stop by itself.
    default: 10s
    min: 1
    max: 600

diagnose:
  - { name: unit_is_stopping, type: condition, condition: "facts.unit.active_state == 'deactivating'", measures: true }
  - name: job_is_pending
    type: command
    when: has(service.unit)
    argv: [systemctl, list-jobs, --plain, --no-legend, "${service.unit}"]
    expect: result.stdout.matches('(stop|restart) +(running|waiting)')

pre_execution_checks:
  - use: severity_warrants_action
  - { name: still_stopping, type: condition, condition: "has(facts.unit) && facts.unit.active_state == 'deactivating'" }
  - name: is_not_a_data_store
    type: condition
    condition: >-
      !facts.service.is_backend && !facts.unit.name.matches(
      '^(postgresql|mysql|mariadb|mongod|etcd|elasticsearch|opensearch|kafka|redis|rabbitmq|oracle|mssql)')
    fail_action: escalate
    reason: A data store that is slow to stop is probably writing.
  - name: open_files
    type: inspect
    source: open_files
    where: item.unit == facts.unit.name && !item.path.matches('(?i)^/(dev|proc|sys|var/log)/|\\.log')
    select: "'/proc/' + string(item.pid) + '/fd/' + string(item.descriptor)"
    fail_action: escalate
    reason: Logs do not count, because a process that hangs may still write to them.
  - name: is_not_saving_data
    type: inspect
    source: files
    path: ${checks.open_files.items}
    follow: true
    where: item.age_seconds < 5
    select: item.path
    expect: result.count == 0
    fail_action: escalate
    reason: Killing it would lose the data that it has not saved yet.
  - name: job_is_not_a_stop
    type: command
    argv: [systemctl, list-jobs, --plain, --no-legend, "${service.unit}"]
    expect: "!result.stdout.matches(' stop +(running|waiting)')"
    fail_action: escalate
    reason: An operator or a shutdown that requested a stop may be waiting on purpose.

steps:
  - { name: before, type: systemd_unit, unit: "${service.unit}", expect: has(result.active_state) }
  - name: terminate
    type: command
    when: steps.before.active_state == 'deactivating'
    argv: [systemctl, kill, --signal=TERM, --, "${service.unit}"]
  - { name: wait, type: command, argv: [sleep, "${params.patience}"], timeout: 11m }
  - { name: after, type: systemd_unit, unit: "${service.unit}", expect: has(result.active_state) }
  - name: kill
    type: command
    when: steps.after.active_state == 'deactivating'
    argv: [systemctl, kill, --signal=KILL, --, "${service.unit}"]
  - name: has_stopped
    type: systemd_unit
    unit: ${service.unit}
    expect: result.active_state != 'deactivating'
    retries: 40
    retry_delay: 250ms
  - { name: start, type: service, operation: start, timeout: 90s }

verification:
  - use: service_is_healthy

no_rollback_reason: A killed process cannot be restored.
