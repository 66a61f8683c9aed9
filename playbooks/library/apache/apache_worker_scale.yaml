metadata:
  name: apache_worker_scale
  version: "1.0.1"
  description: >
    Apache httpd has no worker left for new requests: "server reached MaxRequestWorkers setting,
    consider raising the MaxRequestWorkers setting" (AH00161, AH00484), scoreboard full, idle
    workers at zero, clients wait or time out while memory of the host suffices. Sets
    MaxRequestWorkers in the MPM's configuration to a bounded number, tests it, and reloads
    gracefully.
  tags: [apache, httpd, workers, MaxRequestWorkers, capacity]
  impact: change
  idempotent: true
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
    description: The file that holds the directive.
    from: service.apache_mpm_conf
    default: /etc/apache2/mods-available/mpm_event.conf
    pattern: "/[A-Za-z0-9_./@-]+"
  workers:
    type: integer
    description: What MaxRequestWorkers is set to. ServerLimit bounds it, and each may take memory as the largest does now.
    from: service.apache_max_workers
    default: 250
    min: 10
    max: 20000

diagnose:
  - name: probe_configuration_is_valid
    type: command
    weight: weak
    argv: [apachectl, -t]
    timeout: 3500ms
  - name: probe_the_directive_is_there_once
    type: command
    argv: [grep, -E, -c, "^[[:space:]]*MaxRequestWorkers[[:space:]]+[0-9]+", "${params.configuration}"]
    expect: "result.stdout == '1'"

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
  - name: configuration_is_valid
    type: command
    argv: [apachectl, -t]
    timeout_seconds: 20
    fail_action: escalate
  - name: the_directive_is_there_once
    type: command
    argv: [grep, -E, -c, "^[[:space:]]*MaxRequestWorkers[[:space:]]+[0-9]+", "${params.configuration}"]
    expect: "result.stdout == '1'"
    fail_action: escalate
  - name: it_is_lower_now
    type: command
    argv: [sed, -n, -E, "s/^[[:space:]]*MaxRequestWorkers[[:space:]]+([0-9]+).*/\\1/p", "${params.configuration}"]
    expect: result.stdout.matches('^[0-9]+$') && int(result.stdout) < params.workers
    fail_action: escalate
    reason: What is not enough after it was raised needs a person, or more hosts.
  - name: it_can_be_verified
    type: condition
    condition: has(service.health_url) || has(service.unit)
    fail_action: escalate
    reason: Configure `health_url` or `unit` of this service; without them nothing tells whether it helped.

steps:
  - name: keep_a_copy
    type: command
    argv: [cp, -p, --, "${params.configuration}", "${params.configuration}.hale"]
    timeout_seconds: 10
    fail_action: escalate
  - name: raise_it
    type: command
    argv: [sed, -i, --follow-symlinks, -E, "s/^([[:space:]]*MaxRequestWorkers[[:space:]]+)[0-9]+/\\1${params.workers}/", "${params.configuration}"]
    timeout_seconds: 10
  - name: test_the_configuration
    type: command
    argv: [apachectl, -t]
    timeout_seconds: 20
  - name: reload_gracefully
    type: command
    argv: [apachectl, -k, graceful]
    timeout_seconds: 60

verification:
  - name: new_clients_are_served
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 2s
  - name: its_unit_stays_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
    hold: 2s
  - name: it_does_not_reach_the_limit_again
    type: log_check
    when: has(service.log_path)
    path: ${service.log_path}
    pattern: "server reached MaxRequestWorkers"
    max_count: 0
    hold: 10s
    fail_action: warn

rollback:
  - name: put_the_copy_back
    type: command
    argv: [cp, -p, --, "${params.configuration}.hale", "${params.configuration}"]
    undoes: raise_it
    timeout_seconds: 10
  - name: load_what_was_before
    type: command
    argv: [apachectl, -k, graceful]
    undoes: raise_it
    timeout_seconds: 60
