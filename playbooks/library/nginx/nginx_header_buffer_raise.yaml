metadata:
  name: nginx_header_buffer_raise
  version: "2.0.0"
  summary: Enlarge nginx's buffers for upstream response headers, test the configuration and reload.
  description: >
    nginx answers with 502 Bad Gateway though the application behind it is well and answers at once when it is asked
    directly: its error log says "upstream sent too big header while reading response header from upstream". Since a
    release the application sends more or longer cookies, or a longer security policy, than the buffer for a header
    holds. Gives nginx larger buffers for what its upstreams answer, tests the configuration and reloads nginx, which
    cuts no connection.
  tags: [nginx, "502", header, cookies, proxy_buffer_size, fastcgi_buffer_size, upstream]
  impact: change
  idempotent: true
  services: [nginx]
  aliases: [openresty, tengine, angie]
  not_when:
    - connection refused while connecting to upstream
    - upstream timed out
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    events:
      - { kind: health_check_failed, status: 502 }
    logs:
      - "upstream sent too big header"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 3m
  references:
    - https://nginx.org/en/docs/http/ngx_http_proxy_module.html#proxy_buffer_size

parameters:
  configuration:
    type: text
    description: The main configuration file.
    from: service.nginx_conf
    default: /etc/nginx/nginx.conf
    pattern: "/[A-Za-z0-9_./@-]+"
  pid_file:
    type: text
    description: The master process's PID file.
    from: service.pid_file
    default: /run/nginx.pid
    pattern: "/[A-Za-z0-9_./@-]+"
  kilobytes: { type: integer, default: 32, min: 8, max: 128, description: The largest response header to accept. }
  error_log:
    type: text
    description: The error log.
    from: service.log_path
    default: /var/log/nginx/error.log
    pattern: "/[A-Za-z0-9_./@-]+"
  said_lately: { obsolete: true }

target: { nginx_conf: "${params.configuration}", pid_file: "${params.pid_file}" }

diagnose:
  - use: log_ends_with_message
    name: header_was_too_big
    with: { path: "${params.error_log}", message: upstream sent too big header }

pre_execution_checks:
  - use: severity_warrants_action
  - use: can_reload_config
  - use: nginx_logged_recently
    with: { path: "${params.error_log}", message: upstream sent too big header }
  - name: buffers_are_not_configured
    type: inspect
    source: lines
    path: ${params.configuration.dirname()}
    depth: 3
    pattern: '^[^#]*(proxy|fastcgi|uwsgi|scgi)_(buffer_size|buffers|busy_buffers_size)\s'
    select: item.path
    expect: result.count == 0
    fail_action: escalate
    reason: If an operator chose the sizes or they were raised before, the application sends more than it should.

steps:
  - name: enlarge_buffers
    type: file
    operation: replace
    path: ${params.configuration}
    pattern: '^[ \t]*http\s*\{'
    replacement: |-
      \0
          proxy_buffer_size ${params.kilobytes}k;
          proxy_buffers 8 ${params.kilobytes}k;
          fastcgi_buffer_size ${params.kilobytes}k;
          fastcgi_buffers 8 ${params.kilobytes}k;
          uwsgi_buffer_size ${params.kilobytes}k;
          uwsgi_buffers 8 ${params.kilobytes}k;
  - use: test_and_reload

verification:
  - use: service_is_healthy

rollback:
  - { name: reload_old_config, type: service, operation: reload, timeout: 60s }
