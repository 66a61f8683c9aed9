metadata:
  name: web_upstream_recycle
  version: "2.0.0"
  summary: Restart the local application behind a proxy if it crashed or hangs.
  description: >
    A web server or proxy answers with 502 Bad Gateway, 503 or 504 Gateway Timeout because the application behind it
    on the same host is down or hangs: "connect() failed (111: Connection refused) while connecting to upstream",
    "upstream timed out", "upstream prematurely closed connection", the upstream's unit has failed. The proxy itself
    is healthy and is left alone: restarts the upstream's unit and watches until the proxy serves pages again.
  tags: [nginx, haproxy, upstream, bad gateway, gateway timeout, "502", "504"]
  impact: routine
  idempotent: true
  proof: proven
  services: [nginx, haproxy]
  aliases: [apache, caddy, traefik, envoy, varnish]
  not_when:
    - the upstream runs on another host
    - upstream moved to another address
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: "nginx_*5xx*", direction: above }
      - { metric: haproxy_server_up, direction: below }
    events:
      - { kind: health_check_failed, status: [502, 503, 504] }
    logs:
      - "connect\\(\\) (to unix:\\S+ )?failed .*while connecting to upstream"
      - "upstream (timed out|prematurely closed)"
      - "no live upstreams while connecting to upstream"
      - "(backend|proxy) .*has no server available"
  scope: service
  max_duration: 5m
  references:
    - https://nginx.org/en/docs/http/ngx_http_proxy_module.html
    - https://www.freedesktop.org/software/systemd/man/latest/systemctl.html

parameters:
  unit:
    type: text
    description: The unit of the application behind the proxy, on this host.
    from: service.upstream_unit
    default: none
    pattern: "none|[A-Za-z0-9_.@:-]+\\.service"
  upstream_url:
    type: text
    description: A page of the application that bypasses the proxy.
    from: "has(service.upstream_url) ? service.upstream_url : 'http://' + service.upstream_address + '/'"
    default: ""
    pattern: "(https?://.+)?"
  asks_there: { obsolete: true }
  lasting: { obsolete: true }

target:
  unit: ${params.unit}
  health_url: ${params.upstream_url}
  proxy_config: ${service.?nginx_conf.orValue(service.?haproxy_conf.orValue('/etc/' + service.software))}

diagnose:
  - { name: upstream_is_local, type: condition, condition: params.unit != 'none' }
  - name: upstream_crashed_or_hangs
    type: condition
    measures: true
    when: params.unit != 'none'
    condition: facts.cause.kind in ['crashed', 'hung', 'stopped']
    timeout: 4s
    reason: An application that responds with an error is alive, and may only pass on another server's.
  - name: upstream_has_worked_as_deployed
    type: condition
    when: >-
      params.unit != 'none' && has(facts.changes) &&
      facts.changes.items.exists(c, c.state == 'unverified' && c.part in ['release', 'definition', 'configuration'])
    condition: facts.cause.kind == 'none'
    reason: The application has not been healthy since it changed. Its own incident leads to a restart or a restore.
  - name: proxy_runs
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: "result.active_state == 'active' ? null : false"

pre_execution_checks:
  - name: upstream_is_known
    type: condition
    condition: params.unit != 'none'
    fail_action: escalate
    reason: If the application runs on this host, configure the service's `upstream_unit`.
  - { name: upstream_still_fails, type: condition, condition: "facts.cause.kind in ['crashed', 'hung', 'stopped']" }
  - name: proxy_still_uses_it
    type: condition
    when: has(service.upstream_address) && service.?software.orValue('') in ['nginx', 'haproxy']
    condition: facts.upstreams.ports.exists(port, service.upstream_address.endsWith(':' + string(port)))
    fail_action: escalate
    reason: After a release has moved the application, the unit that is down is the old one.
  - use: may_restart

steps:
  - { name: restart, type: service, operation: restart, unit: "${params.unit}", timeout: 2m }

verification:
  - name: upstream_responds
    type: condition
    condition: facts.unit.is_active && (!has(facts.health) || facts.health.is_up || has(facts.health.status))
    retries: 20
    hold: 2s
  - name: proxy_serves_pages
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout: 5s
    retries: 20
    hold: 2s

no_rollback_reason: A restart cannot be undone.
