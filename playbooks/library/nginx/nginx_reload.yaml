metadata:
  name: nginx_reload
  version: "2.0.0"
  summary: Reload nginx gracefully, so that it resolves its upstreams again and replaces its workers.
  description: >
    nginx answers with 502 or 504, or serves a stale state, although its master process runs and the upstream is
    healthy: "connect() failed (111: Connection refused) while connecting to upstream", "no live upstreams" or
    "upstream timed out" is logged because an upstream has moved to another address and nginx still uses the old
    one, or workers exited on a signal or hang in shutting down. Tests the configuration and reloads nginx
    gracefully: names are resolved again, new workers start, old ones finish their requests.
  tags: [nginx, reload, workers, upstream, resolve, bad gateway]
  impact: routine
  idempotent: true
  proof: proven
  services: [nginx]
  aliases: [openresty, tengine]
  not_when:
    - nginx -t reports an error in the configuration
    - the upstream itself is down
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: "nginx.*", direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "worker process [0-9<*>]+ exited on signal"
      - "no live upstreams while connecting to upstream"
      - "upstream timed out"
      - "connect\\(\\) failed .*while connecting to upstream"
    events: [{ kind: health_check_failed, status: [502, 504] }]
  max_route: execute
  scope: service
  max_duration: 3m
  references:
    - https://nginx.org/en/docs/control.html

parameters:
  configuration:
    type: text
    description: The configuration file.
    from: service.nginx_conf
    default: /etc/nginx/nginx.conf
    pattern: "/[A-Za-z0-9_./@-]+"
  pid_file:
    type: text
    description: The PID file of the master process.
    from: service.pid_file
    default: /run/nginx.pid
    pattern: "/[A-Za-z0-9_./@-]+"
  error_log:
    type: text
    description: The log in which nginx reports the upstreams that it cannot reach.
    from: service.log_path
    default: /var/log/nginx/error.log
    pattern: "/[A-Za-z0-9_./@-]+"
  names_of_upstreams: { obsolete: true }
  refused_where_it_is: { obsolete: true }

target: { nginx_conf: "${params.configuration}", log_path: "${params.error_log}" }

diagnose:
  - name: upstream_moved_or_worker_crashed
    type: condition
    condition: >-
      has(facts.nginx) && facts.nginx.upstream_has_moved ||
      incident.events.exists(e, e.message.contains('exited on signal'))
    reason: If nginx already uses the right address, the upstream itself needs repair.
  - name: master_runs
    type: process
    match: { pid_file: "${params.pid_file}" }
    expect: result.count == 1
    weight: weak

pre_execution_checks:
  - name: config_is_valid
    type: service
    operation: test_config
    argv: [nginx, -t, -q, -c, "${params.configuration}"]
    fail_action: escalate
  - name: master_still_runs
    type: process
    match: { pid_file: "${params.pid_file}" }
    expect: result.count == 1
    fail_action: escalate
  - name: upstream_responds
    type: http_check
    when: has(service.upstream_url)
    url: ${service.upstream_url}
    timeout: 5s
    fail_action: escalate

steps:
  - name: reload
    type: process
    match: { pid_file: "${params.pid_file}", limit: 1 }
    operation: signal
    signal: HUP
    grace: 0s

verification:
  - name: master_keeps_running
    type: process
    match: { pid_file: "${params.pid_file}" }
    expect: result.count == 1
    hold: 2s
  - use: service_is_healthy
  - name: config_was_accepted
    type: log_check
    when: has(service.log_path)
    path: ${service.log_path}
    pattern: "\\[emerg\\]"

no_rollback_reason: nginx keeps its running configuration if the one on disk is invalid.
