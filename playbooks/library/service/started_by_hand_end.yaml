metadata:
  name: started_by_hand_end
  version: "2.0.0"
  summary: End an abandoned, manually started copy of a service that holds its port, and start the unit.
  description: >
    A service can't start because a copy of itself that somebody started by hand still runs and holds its port:
    "OSError: [Errno 98] Address already in use", "EADDRINUSE", "systemd unit shop.service failed: result exit-code",
    while its health check gets errors from that copy, which lacks the settings of the unit. Ends the copy, whose
    session is over, and starts the service as its unit says.
  tags: [service, port, bind, address already in use, started by hand, orphan]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [found left-over process, another service listens on the port]
  signature:
    series:
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
    events:
      - { kind: unit_failed, result: [exit-code, start-limit-hit, protocol] }
      - { kind: health_check_failed }
    logs:
      - "address already in use"
      - "could not bind|cannot bind|failed to listen|eaddrinuse"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man8/ss.8.html

parameters:
  unit:
    type: text
    description: The unit that does not start.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  port:
    type: text
    description: The service's port, if its log does not name the one that it cannot bind.
    from: string(service.port)
    default: ""
    pattern: '[0-9]{0,5}'
  copies: { obsolete: true }
  who_is_there: { obsolete: true }

target:
  unit: ${params.unit}
  port: "${params.port != '' ? int(params.port) : null}"

diagnose:
  - name: another_process_has_its_port
    type: condition
    condition: facts.cause.kind == 'port_in_use' && has(facts.port) && has(facts.port.holder)
  - name: holder_is_from_a_login
    type: inspect
    source: lines
    path: /proc/${facts.port.holder.pid}/cgroup
    pattern: /(session-\w+\.scope|sshd?\.service)$
    expect: result.count > 0
  - name: holder_is_a_detached_server
    type: inspect
    source: processes
    where: item.pid == facts.port.holder.pid && !item.has_terminal
    select: item.cmdline
    expect: result.count == 1 && !result.items[0].matches('^(\\S*/)?(nc|ncat|netcat|socat)\\b| -m http\\.server')
  - use: unit_failed_to_run

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_start_after_repair
  - use: find_port_holder
  - { name: unit, type: command, argv: [systemctl, show, --property=ExecStart, --value, --, "${params.unit}"] }
  - name: holder_runs_the_same_command
    type: value
    values:
      wanted: checks.unit.stdout.capture('argv..=(.*?) ;')
      running: checks.holder.items[0].cmdline
      is_same: result.running.capture('^(?:\\S*/)?(.*)') == result.wanted.capture('^(?:\\S*/)?(.*)')
      is_its_interpreter: result.running.capture('^\\S+ (.+)') == result.wanted
    expect: result.wanted != '' && (result.is_same || result.is_its_interpreter)
    fail_action: escalate
    reason: If it is another program, an operator must decide which of them gets the port.
  - name: holder_is_unattended
    type: inspect
    source: lines
    path: /proc/${checks.holder.items[0].pid}/{cgroup,status}
    pattern: /(session-\w+\.scope|sshd?\.service)$|^TracerPid:\s+0$
    select: item.path
    expect: size(result.items.distinct()) == 2 && !checks.holder.items[0].has_terminal
    fail_action: escalate
    reason: It must come from a login session, and have neither a debugger nor a terminal.
  - name: its_shell_has_exited
    type: inspect
    source: processes
    where: >-
      item.parent == 1 && (item.pid == checks.holder.items[0].pid ||
      item.pid == checks.holder.items[0].parent && item.name in ['sudo', 'su', 'runuser', 'setsid'])
    select: item.pid
    expect: result.count == 1
    fail_action: escalate
  - name: holder_is_not_a_substitute
    type: condition
    condition: >-
      has(service.health_url) ? !facts.health.is_up :
      incident.events.exists(e, e.kind in ['health_check_failed', 'check_failed'])
    fail_action: escalate
    reason: Unless a check fails, it may be serving in place of a unit that does not work.
  - { use: port_holder_serves_nobody, when: "!has(service.health_url)" }

steps:
  - use: end_port_holder

verification:
  - use: service_is_healthy

no_rollback_reason: An ended process cannot be restored.
