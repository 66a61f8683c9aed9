metadata:
  name: memcached_socket_mode_restore
  version: "2.0.0"
  summary: Give memcached's socket the mode that its option -a specifies.
  description: >
    An application can't connect to memcached at its unix socket any more: "memcached.sock: Permission denied", "[Errno
    13] Permission denied", "connect() to unix:/run/memcached/memcached.sock failed (13: Permission denied)", though
    memcached runs. Somebody changed the mode of the socket, and its own setting `-a` says another one. Gives the socket
    the mode that memcached was started with, and would give it at its next start; what is cached stays.
  tags: [memcached, socket, permissions, mode, hardening]
  impact: change
  idempotent: true
  services: []
  not_when: [no such file or directory]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "memcached?\\S*[.]sock.*permission denied"
      - "memcached.*[.]sock.*permission denied"
      - "permission denied.*memcached?\\S*[.]sock"
  max_route: execute
  proof: proven
  scope: host
  max_duration: 5m
  references:
    - https://github.com/memcached/memcached/wiki/ConfiguringServer
    - https://manpages.debian.org/memcached.1

parameters:
  socket_and_mode: { obsolete: true }

diagnose:
  - name: client_is_denied
    type: condition
    condition: >-
      incident.events.exists(e,
      e.message.matches('(?i)memcache.*[.]sock.*permission denied|permission denied.*memcache.*[.]sock'))
  - name: socket_is_meant_to_be_shared
    type: process
    match: { name: memcached, cmdline: " -a 0?[67][67][067]( |$)" }
    expect: result.count > 0
  - name: socket_is_restricted
    type: inspect
    measures: true
    source: files
    path: [/run/*memcache*, /run/*/*memcache*]
    depth: 1
    where: item.type == 'socket' && !item.mode.matches('[67][67]$')
    select: item.path
    expect: result.count > 0

pre_execution_checks:
  - use: severity_warrants_action
  - name: server
    type: inspect
    source: processes
    where: item.name == 'memcached' && item.cmdline.contains(' -s /')
    select: "{'uid': item.uid, 'cmdline': item.cmdline}"
    expect: result.count == 1
    fail_action: escalate
  - name: options
    type: value
    values:
      socket: checks.server.items[0].cmdline.capture(' -s (/[\\w.@/-]+)(?:$| )')
      mode: "'0' + checks.server.items[0].cmdline.capture(' -a 0?([0-7]{3})(?:$| )')"
    expect: result.socket != '' && size(result.mode) == 4
    fail_action: escalate
  - name: mode_differs
    type: inspect
    source: files
    path: ${checks.options.socket}
    where: item.type == 'socket' && item.uid == checks.server.items[0].uid && item.mode != checks.options.mode
    expect: result.count == 1
    reason: Any user can name a program memcached, so only a socket of the process's own user is changed.

steps:
  - { name: set_mode, type: file, operation: mode, path: "${checks.options.socket}", mode: "${checks.options.mode}" }

verification:
  - name: mode_stays
    type: inspect
    source: files
    path: ${checks.options.socket}
    expect: result.items[0].mode == checks.options.mode
    hold: 2s
  - use: service_is_healthy
