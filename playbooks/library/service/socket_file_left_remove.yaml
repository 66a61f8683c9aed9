metadata:
  name: socket_file_left_remove
  version: "2.0.0"
  summary: Move a dead Unix socket file aside, and start the service that it blocks.
  description: >
    A service that listens on a Unix socket does not start again after it was killed, since its old socket file is
    still there: "OSError: [Errno 98] Address already in use", "listen EADDRINUSE: address already in use
    /run/shop/shop.sock", "listen unix /run/shop/shop.sock: bind: address already in use", though no process listens
    on it; its unit failed with result exit-code, and the web server before it answers 502. Moves that file aside, if it
    belongs to the service's user and nobody has it open, and starts the service.
  tags: [socket, unix, stale, address already in use, crash]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [another program listens on its port]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
    events:
      - { kind: unit_failed, result: [exit-code, start-limit-hit] }
      - { kind: health_check_failed, cause: refused }
      - { kind: health_check_failed, status: 502 }
    logs:
      - "address already in use"
      - "EADDRINUSE"
      - "[.]sock(et)?\\b.*(in use|exists)"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man7/unix.7.html

parameters:
  unit:
    type: text
    description: The unit that does not start.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  dead: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  - name: address_is_in_use
    type: condition
    condition: facts.log.lines.exists(line, line.matches('(?i)address already in use|EADDRINUSE'))
  - name: is_down
    type: condition
    condition: has(facts.unit) && (facts.unit.is_failed || facts.unit.restarts > 0 && facts.unit.uptime_seconds < 10)
  - name: log_names_no_port
    type: journal
    since: 15m
    pattern: '(?i):\d+: (bind: )?address already|already in use.*:\d{2,5}\b|port \d+|listen on .*interface|left-?over'
    expect: "result.count > 0 ? false : null"
  - name: no_other_program_has_its_port
    type: condition
    when: >-
      has(facts.port) && has(facts.port.holder) &&
      !facts.port.holder.name.matches('^(systemd|nginx|haproxy|apache2|httpd|caddy)$')
    condition: facts.port.is_own
    reason: Only a proxy in front of the socket may listen there.

pre_execution_checks:
  - use: severity_warrants_action
  - { name: may_start, type: systemd_unit, unit: "${params.unit}", operation: may_start, fail_action: escalate }
  - name: still_blocked
    type: condition
    condition: facts.unit.main_pid == 0 && facts.log.lines.exists(l, l.matches('(?i)address already in use|EADDRINUSE'))
    retries: 15
    retry_delay: 300ms
  - { name: settings, type: command, argv: [systemctl, show, "--property=ExecStart,Environment", --, "${params.unit}"] }
  - name: bound_names
    type: inspect
    source: lines
    path: /proc/1/net/unix
    pattern: '^(?:\S+\s+){7}(?:.*/)?([^/]+?)(?:\.\d+\.tmp)?$'  # HAProxy binds NAME.PID.tmp and renames it.
    select: item.groups[0]
    limit: 10000
  - name: dead_sockets
    type: inspect
    source: files
    path:
      - ${(facts.log.lines.join(' ') + ' ' + checks.settings.stdout).captures('/(?:run|srv|opt|var|tmp)/[\\w.@/-]*\\w')}
      - /{run,tmp}/${params.unit.replace('.service', '')}.*
      - /{run,srv,opt,tmp}/${params.unit.replace('.service', '')}/*
      - /var/lib/${params.unit.replace('.service', '')}/*
    where: >-
      item.type == 'socket' && item.owner == facts.unit.user && !(item.name in checks.bound_names.items) &&
      (item.uid != 0 || item.real_path.startsWith('/run/'))
    select: item.real_path
    expect: size(result.items.distinct()) == 1
    fail_action: escalate
    reason: Exactly one socket of the service must be without a process.

steps:
  - { name: move_socket_aside, type: file, operation: move_aside, path: "${checks.dead_sockets.items[0]}" }
  - use: start_service_or_job

verification:
  # A rollback would replace the socket of the running service with the dead one.
  - { use: service_is_healthy, when: "!facts.unit.is_job", fail_action: escalate }
  - { name: has_not_failed, type: condition, condition: "!facts.unit.is_failed", hold: 2s }

no_rollback_reason: Hale moves the socket file back if the start fails. A start cannot be undone.
