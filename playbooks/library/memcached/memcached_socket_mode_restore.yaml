metadata:
  name: memcached_socket_mode_restore
  version: "1.0.1"
  description: >
    An application can't connect to memcached at its unix socket any more: "memcached.sock: Permission denied",
    "[Errno 13] Permission denied", "connect() to unix:/run/memcached/memcached.sock failed (13: Permission denied)",
    though memcached runs. Somebody changed the mode of the socket, and its own setting `-a` says another one. Gives
    the socket the mode that memcached was started with, and would give it at its next start; what is cached stays.
  tags: [memcached, socket, permissions, mode, hardening]
  impact: change
  idempotent: true
  services: []
  not_when:
    - no such file or directory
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
  # Only a path and a mode that the process itself was started with. Anybody may call his own program memcached, and
  # write any path behind it, so only a socket of who runs it is touched.
  socket_and_mode:
    type: text
    description: An awk program that prints the socket of a memcached, the mode that it was told to give it, and who runs it.
    default: >-
      { path = mode = ""; for (i = 1; i < NF; i++) { if ($i == "-s") path = $(i + 1); if ($i == "-a") mode = $(i + 1) }
      if (path ~ /^\/[A-Za-z0-9_.@\/-]+$/ && path !~ /\/[.][.]?\/|\/\// && mode ~ /^0?[0-7][0-7][0-7]$/) { n++; out = path " " mode " " $1 } }
      END { if (n == 1) printf "%s", out }

diagnose:
  - name: somebody_is_denied_its_socket
    type: condition
    condition: incident.events.exists(e, e.message.matches('(?i)(memcache.*[.]sock.*permission denied|permission denied.*memcache.*[.]sock)'))
  - name: its_socket_is_shut_though_it_was_told_to_open_it
    measures: true
    type: command
    argv: [find, /, -maxdepth, "0", -exec, ps, -ww, -C, memcached, -o, "args=", ";",
      -exec, find, /run, -xdev, -maxdepth, "3", -type, s, -path, "*memcache*", -printf, "mode %m\\n", ";"]
    expect_exit: [0, 1]
    expect: >-
      result.stdout.matches(' -a 0?[67][67][67]( |\n)') && result.stdout.matches('(?m)^mode [0-7]?[0-7]([0-7][0145]|[0-5][0-7])$') ||
      result.stdout.matches(' -a 0?[67][67]0( |\n)') && result.stdout.matches('(?m)^mode [0-7]?[0-7][0-5][0-7]$')
    timeout: 3500ms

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
  - name: how_memcached_was_started
    type: command
    argv: [ps, -ww, -C, memcached, -o, "user:32=,args="]
    timeout_seconds: 5
    fail_action: escalate
    reason: Where it does not run its socket is of no use.
  - name: socket_and_its_mode
    type: command
    argv: [awk, "${params.socket_and_mode}"]
    stdin: ${checks.how_memcached_was_started.stdout}
    expect: result.stdout.matches('^/[^ ]+ [0-7]+ [a-z_][a-z0-9_-]*$')
    timeout_seconds: 5
    fail_action: escalate
    reason: Without a mode of its own, or with several of them, nobody knows who is meant to come in.
  - name: the_socket
    type: command
    argv: [awk, "{ printf \"%s\", $1 }"]
    stdin: ${checks.socket_and_its_mode.stdout}
    timeout_seconds: 5
  - name: the_mode
    type: command
    argv: [awk, "{ printf \"%s\", $2 }"]
    stdin: ${checks.socket_and_its_mode.stdout}
    timeout_seconds: 5
  - name: who_runs_it
    type: command
    argv: [awk, "{ printf \"%s\", $3 }"]
    stdin: ${checks.socket_and_its_mode.stdout}
    timeout_seconds: 5
  - name: whose_it_is
    type: command
    argv: [find, "${checks.the_socket.stdout}", -maxdepth, "0", -type, s, -user, "${checks.who_runs_it.stdout}", "!", -perm, "${checks.the_mode.stdout}", -printf, "%u"]
    expect: result.stdout.matches('^[a-z_][a-z0-9_-]*$')
    timeout_seconds: 5
    reason: A socket that has its mode is shut by something else, and one of somebody else is not memcached's.

steps:
  # As its owner, who can change no more than what is his.
  - name: give_it_its_mode
    type: command
    argv: [runuser, -u, "${checks.whose_it_is.stdout}", --, chmod, "${checks.the_mode.stdout}", "${checks.the_socket.stdout}"]
    timeout_seconds: 10
    fail_action: escalate

verification:
  - name: it_has_its_mode
    type: command
    argv: [find, "${checks.the_socket.stdout}", -maxdepth, "0", -type, s, -perm, "${checks.the_mode.stdout}", -print]
    expect: result.stdout != ''
    timeout_seconds: 5
    hold: 2s
  - name: who_uses_it_is_well
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 10

no_rollback_reason: It is the mode that the next start would have given it as well.
