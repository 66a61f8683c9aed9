metadata:
  name: apache_worker_scale
  version: "2.0.0"
  summary: Raise a limit on workers in a configuration file, test it and reload the server.
  description: >
    Apache httpd has no worker left for new requests: "server reached MaxRequestWorkers setting,
    consider raising the MaxRequestWorkers setting" (AH00161, AH00484), scoreboard full, idle
    workers at zero, clients wait or time out while memory of the host suffices. Sets
    MaxRequestWorkers in the MPM's configuration to a bounded number, tests it, and reloads
    gracefully.
  tags: [apache, httpd, workers, MaxRequestWorkers, capacity]
  impact: change
  idempotent: true
  proof: proven
  services: [apache, httpd, apache2]
  not_when:
    - slowloris or flood from few addresses
    - memory of the host is exhausted
    - upstream is slow
  signature:
    series:
      - { metric: health.latency_seconds, direction: above }
      - { metric: health.up, direction: below }
      - { metric: "apache_workers*", direction: above }
      - { metric: apache_scoreboard, direction: above }
    logs:
      - "server reached MaxRequestWorkers"
      - "AH(00161|00484|00286|10159)"
      - "scoreboard is full"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://httpd.apache.org/docs/2.4/mod/mpm_common.html#maxrequestworkers

parameters:
  configuration:
    type: text
    description: The file that contains the directive.
    from: service.apache_mpm_conf
    default: /etc/apache2/mods-available/mpm_event.conf
    pattern: "/[A-Za-z0-9_./@-]+"
  directive:
    type: text
    description: The directive that sets the limit, as `NAME NUMBER` or `NAME = NUMBER`.
    default: MaxRequestWorkers
    pattern: "[A-Za-z0-9_.-]+"
  workers:
    type: integer
    description: The new limit. ServerLimit also bounds it, and each worker needs memory.
    from: service.apache_max_workers
    default: 250
    min: 10
    max: 20000
  error_log:
    type: text
    description: The log in which the server reports that it has reached the limit.
    from: service.log_path
    default: /var/log/apache2/error.log
    pattern: "/[A-Za-z0-9_./@-]+"
  message: { type: text, default: MaxRequestWorkers, description: Text that occurs in that report. }

# An alias sets `new_limit` from a parameter of its own.
target: { new_limit: "${params.workers}" }

diagnose:
  - use: log_ends_with_message
    name: limit_was_reached
    with: { path: "${params.error_log}", message: "${params.message}" }
  - name: limit_can_be_raised
    type: inspect
    source: lines
    path: ${params.configuration}
    follow: true
    pattern: '^[^#;]*\b${params.directive.quoteRegex()}[ \t=]+([0-9]+)'
    select: int(item.groups[0])
    expect: "result.count == 1 && result.items[0] < target.new_limit ? null : false"

pre_execution_checks:
  - use: severity_warrants_action
  - use: can_reload_config
  - name: current_limit
    type: inspect
    source: lines
    path: ${params.configuration}
    follow: true
    pattern: '^[^#;]*\b${params.directive.quoteRegex()}[ \t=]+([0-9]+)'
    select: int(item.groups[0])
    expect: result.count == 1 && result.items[0] < target.new_limit
    fail_action: escalate
    reason: The file must set the limit exactly once, and to less than the new value.
  - name: can_be_verified
    type: condition
    condition: has(facts.health) || has(facts.unit)
    fail_action: escalate
    reason: Configure the service's `health_url` or `unit`.

steps:
  - name: raise_limit
    type: file
    operation: replace
    path: ${params.configuration}
    pattern: '^([^#;\n]*\b${params.directive.quoteRegex()}[ \t=]+)[0-9]+'
    replacement: '\1${target.new_limit}'
  - use: test_and_reload

verification:
  - use: service_is_healthy
  - name: no_client_waits
    type: command
    when: "!has(facts.health) && has(facts.process)"
    argv: [ss, --no-header, --listening, --numeric, --processes, --tcp, --unix]
    # The column after the state is the number of connections that no worker has accepted.
    expect: "!result.stdout.matches('LISTEN +[1-9].*pid=' + string(facts.process.main_pid) + ',')"
    retries: 10
    hold: 2s
  - use: check_passes

rollback:
  - { name: reload_old_config, type: service, operation: reload, timeout: 60s }
