metadata:
  name: web_upstream_elsewhere_down
  version: "2.0.0"
  summary: Notify an operator that a proxy's upstream on another host is down.
  description: >
    A web server or proxy answers with 502 Bad Gateway, 503 or 504 Gateway Timeout because its upstream on another
    host is down or cannot be reached: "connect() failed (111: Connection refused) while connecting to upstream", "no
    route to host", "upstream timed out". The proxy and this host are well, and nothing that is restarted here helps:
    a person, or that host's own agent, has to bring the upstream back.
  tags: [nginx, haproxy, upstream, remote, bad gateway, gateway timeout, "502", "504"]
  impact: change
  idempotent: true
  services: [nginx, haproxy]
  aliases: [apache, caddy, traefik, envoy, varnish]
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
      - "connect\\(\\) failed .*while connecting to upstream"
      - "upstream timed out"
      - "(no route to host|network is unreachable|host is unreachable)"
      - "(backend|proxy) .*has no server available"
  max_route: escalate
  references:
    - https://nginx.org/en/docs/http/ngx_http_proxy_module.html

diagnose:
  - name: upstream_is_remote
    type: condition
    condition: "!has(service.upstream_unit) && has(service.upstream_url)"
  - name: proxy_returns_server_error
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    expect_status: [500, 502, 503, 504]
    timeout: 3500ms
    weight: weak
  - name: upstream_is_down
    type: condition
    when: has(service.upstream_url)
    condition: service.upstream_url in facts.dependencies.down
