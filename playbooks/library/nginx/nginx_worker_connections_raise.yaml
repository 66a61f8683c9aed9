metadata:
  name: nginx_worker_connections_raise
  version: "2.0.0"
  alias_of: apache_worker_scale
  summary: Raise nginx's worker_connections, test the configuration and reload.
  description: >
    nginx runs out of connection slots under real load: "worker_connections are not enough" and
    "reusing connections" are logged, new clients are dropped, reset or wait, while upstream and
    host are well. Sets worker_connections in nginx.conf to a higher, bounded number,
    tests the configuration and reloads nginx without cutting connections.
  tags: [nginx, worker_connections, connections, capacity, limit]
  impact: change
  idempotent: true
  proof: proven
  services: [nginx]
  aliases: [openresty, tengine]
  not_when:
    - slowloris or flood of connections from few addresses
    - too many open files
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: "nginx_connections_*", direction: above }
      - { metric: "nginx.connections*", direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "worker_connections are not enough"
      - "[0-9<*>]+ worker_connections .*reusing connections"
  max_route: execute
  scope: service
  max_duration: 3m
  references:
    - https://nginx.org/en/docs/ngx_core_module.html#worker_connections

parameters:
  configuration: { from: service.nginx_conf, default: /etc/nginx/nginx.conf }
  directive: { default: worker_connections }
  connections:
    type: integer
    description: The new limit for each worker. A proxied request takes two connections and two file descriptors.
    from: service.nginx_worker_connections
    default: 4096
    min: 64
    max: 65535
  pid_file:
    type: text
    description: The master process's PID file.
    from: service.pid_file
    default: /run/nginx.pid
    pattern: "/[A-Za-z0-9_./@-]+"
  error_log: { from: service.log_path, default: /var/log/nginx/error.log }
  message: { default: worker_connections }
  workers: { obsolete: true, description: Use `connections`. }
  said_lately: { obsolete: true }

target: { new_limit: "${params.connections}", nginx_conf: "${params.configuration}", pid_file: "${params.pid_file}" }

pre_execution_checks:
  - use: nginx_logged_recently
    with: { path: "${params.error_log}", message: "${params.message}" }
