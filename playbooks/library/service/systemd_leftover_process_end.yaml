metadata:
  name: systemd_leftover_process_end
  version: "2.0.0"
  summary: End the idle processes that remain from a unit's previous run, and start it.
  description: >
    A service can't start because a process of its previous run is still there and holds its port, socket or lock:
    "Found left-over process 4711 (worker) in control group while starting unit. Ignoring", "This usually indicates
    unclean termination of a previous run", then "Address already in use" and "systemd unit shop.service failed:
    result exit-code". Ends the leftovers within the unit's own control group, and only those, and starts the unit.
  tags: [systemd, leftover, orphan, port]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [another service listens on the port]
  signature:
    series:
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: health.up, direction: below }
    events:
      - { kind: unit_failed, result: [exit-code, start-limit-hit, protocol] }
    logs:
      - "found left-?over process"
      - "unclean termination of a previous run"
      - "remains running after (unit|the unit) stopped"
      - "address already in use"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.kill.html#KillMode=

parameters:
  unit:
    type: text
    description: The unit that does not start.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: '[A-Za-z0-9_.@:-]+\.service'

target: { unit: "${params.unit}" }

diagnose:
  - name: systemd_found_leftovers
    type: journal
    since: 1h
    pattern: (?i)left-?over process|remains running after
    limit: 1
    expect: result.count > 0
    timeout: 3500ms
  - name: unit_has_processes
    type: inspect
    source: processes
    where: item.unit == params.unit
    select: item.pid
    expect: result.count > 0
  - name: unit_has_no_main_process
    type: systemd_unit
    unit: ${params.unit}
    expect: >-
      result.active_state in ['failed', 'inactive', 'activating'] && result.main_pid == 0 ? true :
      result.?restarts.orValue(0) > 0 ? null : false
    weight: decisive

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_start_after_repair
  - name: leftovers
    type: inspect
    source: processes
    where: item.unit == params.unit
    select: "{'pid': item.pid, 'cpu_seconds': item.cpu_seconds}"
    limit: 100
    expect: result.count > 0
    fail_action: escalate
  - { name: watch, type: wait, duration: 2s }
  - name: leftovers_are_idle
    type: inspect
    source: processes
    where: checks.leftovers.items.exists(p, p.pid == item.pid && item.cpu_seconds - p.cpu_seconds > 0.015)
    select: item.pid
    expect: result.count == 0
    fail_action: escalate
    reason: A process that computes may be in the middle of work that cannot be repeated.

steps:
  - { name: stop_restarts, type: service, operation: stop, timeout: 60s }
  - name: terminate
    type: command
    argv: [systemctl, kill, --signal=TERM, --, "${params.unit}"]
    expect_exit: [0, 1]
    reason: systemctl exits with 1 if the stop has already ended them.
  - name: wait_for_exit
    type: inspect
    source: processes
    where: item.unit == params.unit
    select: item.pid
    expect: result.count == 0
    retries: 20
    retry_delay: 250ms
    fail_action: warn
    reason: The next steps kill what remains.
  - { name: remaining, type: inspect, source: processes, where: item.unit == params.unit, select: item.pid }
  - name: kill
    type: command
    when: steps.remaining.count > 0
    argv: [systemctl, kill, --signal=KILL, --, "${params.unit}"]
  - { name: start, type: service, operation: start, timeout: 90s }

verification:
  - use: service_is_healthy

no_rollback_reason: An ended process cannot be restored.
