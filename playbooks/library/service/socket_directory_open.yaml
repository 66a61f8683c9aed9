metadata:
  name: socket_directory_open
  version: "2.0.0"
  summary: Give a service's socket directory the owner and mode that systemd declares for it.
  description: >
    Applications can't reach a database or another service on the same host at its Unix socket any more, though it runs
    and answers root: "Can't connect to local server through socket '/run/mysqld/mysqld.sock' (13)", 'connection to
    server on socket "/var/run/postgresql/.s.PGSQL.5432" failed: Permission denied', "[Errno 13] Permission denied".
    Somebody closed the directory of the socket, or the socket itself, with chmod or chown. Gives the directory the
    owner and mode that systemd declares for it, and that each boot would give it. Nothing is restarted.
  tags: [permissions, socket, run, directory, hardening, mysql, postgresql, redis]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [the service is down, no such file or directory]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: log.errors, direction: above }
    logs:
      - "/(var/)?run/\\S+.*(permission denied|\\(13\\)|errno:? 13)"
      - "(permission denied|errno 13).*/(var/)?run/\\S+"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/tmpfiles.d.html
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.exec.html#RuntimeDirectory=
    - https://man7.org/linux/man-pages/man7/unix.7.html

parameters:
  name:
    type: text
    description: The name of the directory in /run that holds the service's socket.
    from: >-
      [service.?software.orValue(service.name)].map(n, (n + service.?unit.orValue('')).matches('mysql|mariadb') ?
      'mysqld' : (n + service.?unit.orValue('')).contains('postgres') ? 'postgresql' : n)[0]
    pattern: "[A-Za-z0-9_-][A-Za-z0-9_.@-]*"

diagnose:
  - name: client_is_denied
    type: condition
    condition: >-
      incident.events.exists(e, e.message.contains('/run/') &&
      e.message.matches('(?i)permission denied|[(]13[)]|errno:? 13'))
  - name: closed_to_others
    type: inspect
    source: files
    path: ["/run/${params.name}", "/run/${params.name}/{mysqld*.sock,.s.PGSQL.*}"]
    where: >-
      item.type == 'directory' && item.mode.matches('[0246]$') || item.type == 'socket' && item.mode.matches('[0145]$')
    select: item.path
    expect: result.count > 0

pre_execution_checks:
  - use: severity_warrants_action
  - name: is_running
    type: condition
    condition: "!has(facts.unit) || facts.unit.is_active"
    fail_action: escalate
  - { name: tmpfiles, type: command, argv: [systemd-tmpfiles, --cat-config, --no-pager], fail_action: escalate }
  - name: unit
    type: command
    argv: [systemctl, show, "--property=RuntimeDirectory,RuntimeDirectoryMode", --,
      "${service.?unit.orValue('none.service')}"]
    fail_action: escalate
  - name: declared
    type: value
    values:
      entry: >-
        checks.tmpfiles.stdout.capture('(?m)^[dDvqQ][!+]* +(?:/var)?/run/' + params.name.quoteRegex() + '/? +(.*)')
        .words()
      by_unit: ('RuntimeDirectory=' + params.name) in checks.unit.stdout.lines()
      mode: "result.by_unit ? checks.unit.stdout.capture('Mode=([0-7]+)') : result.entry[0]"
      owner: >-
        result.by_unit ? facts.unit.user :
        [result.entry[1], result.entry[2]].map(name, name == '-' ? 'root' : name).join(':')
    expect: result.mode.matches('^[0-7]+[1357]$')
    fail_action: escalate
    reason: A directory that is not declared as open to other users may be closed on purpose.
  - name: postgres_socket_mode
    type: sql_query
    when: params.name == 'postgresql'
    as_owner: true
    query: SELECT 1 WHERE current_setting('unix_socket_permissions') = '0777'
    fail_action: warn
    reason: Without an answer, the socket keeps its mode.
  - name: sockets
    type: inspect
    source: files
    path: /run/${params.name}/{mysqld*.sock,.s.PGSQL.${string(service.?port.orValue(5432))}}
    # MySQL always opens its socket to all users. PostgreSQL does so by default.
    where: >-
      item.type == 'socket' && item.mode.matches('[0145]$') &&
      (params.name == 'mysqld' || checks.?postgres_socket_mode.?row_count.orValue(0) == 1)
    select: item.path
  - name: still_closed
    type: inspect
    source: files
    path: /run/${params.name}
    where: item.type == 'directory' && (item.mode.matches('[0246]$') || checks.sockets.count > 0)
    expect: result.count == 1
    fail_action: escalate

steps:
  - name: restore_directory
    type: file
    operation: directory
    path: /run/${params.name}
    owner: ${checks.declared.owner}
    mode: ${checks.declared.mode}
  - { name: open_sockets, type: file, operation: mode, path: "${checks.sockets.items}", mode: "0777" }

verification:
  - use: check_passes
  - use: service_is_healthy
