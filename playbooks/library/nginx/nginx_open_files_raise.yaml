metadata:
  name: nginx_open_files_raise
  version: "2.0.0"
  summary: Raise nginx's worker_rlimit_nofile, test the configuration and reload.
  description: >
    nginx workers run out of open files under real load: "accept4() failed (24: Too many open files)"
    and "socket() failed (24: Too many open files) while connecting to upstream" are logged, new
    clients wait or get 500, since worker_connections is higher than what the workers may open. Sets
    worker_rlimit_nofile in nginx.conf to a higher, bounded number, tests the configuration and
    reloads nginx, which cuts no connection.
  tags: [nginx, files, descriptors, worker_rlimit_nofile, limit]
  impact: change
  idempotent: true
  services: [nginx]
  aliases: [openresty, tengine]
  not_when:
    - slowloris or flood of connections from few addresses
    - worker_connections are not enough
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "accept4?\\(\\) failed .*too many open files"
      - "(socket|open)\\(\\) .*failed .*too many open files"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 6m
  references:
    - https://nginx.org/en/docs/ngx_core_module.html#worker_rlimit_nofile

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
  files:
    type: integer
    description: The new limit for each worker. The master process's hard limit also bounds it.
    default: 65536
    min: 1024
    max: 1000000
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
    name: limit_was_reached
    with: { path: "${params.error_log}", message: Too many open files }
  - name: limit_can_be_raised
    type: condition
    condition: "has(facts.process) && facts.process.open_files_limit < params.files ? null : false"

pre_execution_checks:
  - use: severity_warrants_action
  - use: can_reload_config
  - use: nginx_logged_recently
    with: { path: "${params.error_log}", message: Too many open files }
  - name: configured
    type: inspect
    source: lines
    path: ${params.configuration}
    follow: true
    pattern: '^\s*worker_rlimit_nofile\s+([0-9]+);'
    select: int(item.groups[0])
  - name: inherited
    type: inspect
    source: lines
    path: /proc/${facts.process.main_pid}/limits
    pattern: '^Max open files +([0-9]+) +([0-9]+)'
    select: "{'soft': int(item.groups[0]), 'hard': int(item.groups[1])}"
  - name: limit
    type: value
    values:
      current: "checks.configured.count > 0 ? checks.configured.items[0] : checks.inherited.items[0].soft"
      raised: min([params.files, checks.inherited.items[0].hard])
    expect: result.raised > result.current
    fail_action: escalate
    reason: Either nginx leaks descriptors, or its unit needs a higher `LimitNOFILE=` and a restart.

steps:
  - name: raise_limit
    type: file
    operation: edit
    path: ${params.configuration}
    pattern: '^\s*worker_rlimit_nofile\s+[0-9]+;\s*(#.*)?$'
    line: worker_rlimit_nofile ${checks.limit.raised};
    append: true
  - use: test_and_reload

verification:
  - use: service_is_healthy

rollback:
  - { name: reload_old_config, type: service, operation: reload, timeout: 60s }
