metadata:
  name: upstream_socket_denied
  version: "2.0.0"
  summary: Restart the application behind nginx so that it recreates its socket with the right mode.
  description: >
    nginx answers 502 Bad Gateway since it may not use the Unix socket of the application behind it: "connect() to
    unix:/run/shop/shop.sock failed (13: Permission denied) while connecting to upstream" is logged after somebody
    changed the socket's mode or owner. Finds the unit that listens there and restarts it, so that it makes its socket
    anew with the rights it should have.
  tags: [nginx, upstream, socket, permission, "502"]
  impact: change
  idempotent: true
  services: [nginx]
  aliases: [openresty, tengine]
  not_when: [connection refused while connecting to upstream]
  signature:
    series: [{ metric: health.up, direction: below }, { metric: log.errors, direction: above }]
    events: [{ kind: health_check_failed, status: 502 }]
    logs:
      - "connect\\(\\) to unix:\\S+ failed .*permission denied.* while connecting to upstream"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man7/unix.7.html

parameters:
  configuration:
    type: text
    description: The directory of nginx's configuration.
    default: /etc/nginx
    pattern: "/[A-Za-z0-9_./@-]+"

diagnose:
  - name: socket_is_denied
    type: condition
    condition: >-
      incident.events.exists(e,
      e.message.matches('(?i)connect[(][)] to unix:.*permission denied.* while connecting to upstream'))
  - name: has_one_socket_upstream
    type: inspect
    source: lines
    path: ${params.configuration}
    depth: 3
    pattern: "^[^#]*unix:/"
    select: item.text.capture('unix:(/[\\w.@/-]+)')
    expect: size(result.items.distinct()) == 1

pre_execution_checks:
  - use: severity_warrants_action
  - name: socket
    type: inspect
    source: lines
    path: ${params.configuration}
    depth: 3
    pattern: "^[^#]*unix:/"
    select: item.text.capture('unix:(/[\\w.@/-]+)')
    expect: size(result.items.distinct()) == 1
    fail_action: escalate
    reason: Clients can write to the log, so the path comes from the configuration.
  - { use: nginx_worker_user, name: workers, with: { configuration: "${params.configuration + '/nginx.conf'}" } }
  - use: user_access
    name: still_denied
    with: { user: "${checks.workers.items[0]}", path: "${checks.socket.items[0]}", test: -w, allowed: false }
  - name: listener
    type: command
    argv: [ss, --unix, --listening, --processes, --no-header, src, "${checks.socket.items[0]}"]
    expect: size(result.stdout.lines()) == 1 && !result.stdout.contains('pid=1,')
    fail_action: escalate
    reason: If systemd holds the socket, a restart of the service does not recreate it.
  - name: unit
    type: inspect
    source: processes
    where: checks.listener.stdout.contains(',pid=' + string(item.pid) + ',')
    select: item.unit
    expect: size(result.items.distinct()) == 1 && result.items[0].endsWith('.service')
    fail_action: escalate

steps:
  - { name: restart_application, type: service, operation: restart, unit: "${checks.unit.items[0]}", timeout: 90s }

verification:
  - use: user_access
    with: { user: "${checks.workers.items[0]}", path: "${checks.socket.items[0]}", test: -w }
    retries: 20
    retry_delay: 500ms
  - use: service_is_healthy

no_rollback_reason: A restart cannot be undone.
