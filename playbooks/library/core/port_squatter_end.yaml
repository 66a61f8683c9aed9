metadata:
  name: port_squatter_end
  version: "2.0.0"
  summary: End a forgotten `nc`, `socat` or `http.server` that holds a service's port, and start it.
  description: >
    A service can't start because a program that somebody tried something out with holds its port: "bind() to
    0.0.0.0:80 failed (98: Address already in use)", "still could not bind()", "systemd unit nginx.service failed:
    result exit-code", and a forgotten `nc -l`, `socat` or `python3 -m http.server` listens there. Ends that program,
    if it serves nobody, and starts the service.
  tags: [service, port, bind, address already in use]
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
      - { kind: database_unavailable, product: [postgresql, redis], cause: timeout }
    logs:
      - "address already in use"
      - "could not bind|cannot bind|failed to listen|eaddrinuse"
      - "connection refused|can't connect to"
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
  tried_out: { obsolete: true }
  who_is_there: { obsolete: true }
  its_address: { obsolete: true }

target:
  unit: ${params.unit}
  port: "${params.port != '' ? int(params.port) : null}"

diagnose:
  - { name: cannot_bind_port, type: condition, condition: "facts.cause.kind == 'port_in_use'" }
  - name: test_tool_runs
    type: inspect
    source: processes
    pattern: ^(\S*/)?((nc|ncat|netcat|nc\.\w+|socat) |python[\d.]* (-\w )*-m (http\.server|SimpleHTTPServer)\b)
    where: item.pid == facts.?port.?holder.?pid.orValue(item.pid)
    select: item.pid
    expect: result.count > 0
  - use: unit_failed_to_run

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_start_after_repair
  - use: find_port_holder
  - name: holder_is_a_test_tool
    type: value
    values:
      command: checks.holder.items[0].cmdline.capture('^(?:\\S*/)?(.*)')
      is_netcat: result.command.matches('^(nc|ncat|netcat)\\b') && !result.command.matches(' -\\w*[ce]|exec|proxy')
      is_socat: result.command.matches('^socat (-\\S+ )*TCP[46]?-L\\S+ (-|STDIO|STDOUT|PIPE|(OPEN:)?/dev/null)$')
      is_python: result.command.matches('^python[\\d.]* (-\\w )*-m (http\\.server|SimpleHTTPServer)\\b')
    expect: result.is_netcat || result.is_socat || result.is_python
    fail_action: escalate
    reason: Any other program, or one that forwards connections, may be doing real work.
  - name: holder_is_not_a_service
    type: command
    when: >-
      checks.holder.items[0].unit.endsWith('.service') &&
      !checks.holder.items[0].unit.matches('^(sshd?|user|([a-z]+-)?getty|container-shell)[@.]')
    argv: [systemctl, show, --property=Transient, --value, --, "${checks.holder.items[0].unit}"]
    expect: result.stdout.trim() == 'yes'
    fail_action: escalate
    reason: If two installed services use one port, an operator must decide which of them moves.
  - use: port_holder_serves_nobody
  - name: holder_is_not_a_substitute
    type: command
    argv: [curl, --silent, --fail, --globoff, --max-time, "1",
      "http://${checks.listeners.stdout.words()[3].replace('*', '127.0.0.1')}/"]
    expect_exit: [0, 1, 18, 22, 28, 52, 56]
    expect: >-
      result.exit != 0 ||
      result.stdout.contains('<title>Directory listing for /') && !result.stdout.contains('well-known')
    fail_action: escalate
    reason: It may be serving a maintenance page or an ACME challenge.

steps:
  - use: end_port_holder

verification:
  - use: service_is_healthy

no_rollback_reason: An ended process cannot be restored.
