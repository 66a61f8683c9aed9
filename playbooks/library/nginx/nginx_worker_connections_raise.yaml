metadata:
  name: nginx_worker_connections_raise
  version: "1.2.0"
  description: >
    nginx runs out of connection slots under real load: "worker_connections are not enough" and
    "reusing connections" are logged, new clients are dropped, reset or wait, while upstream and
    host are well. Sets worker_connections in nginx.conf to a higher, bounded number, keeps a copy
    of the file, tests the configuration and reloads nginx without cutting connections.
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
  configuration:
    type: text
    description: The file that holds the directive.
    from: service.nginx_conf
    default: /etc/nginx/nginx.conf
    pattern: "/[A-Za-z0-9_./@-]+"
  pid_file:
    type: text
    description: The file that holds the master process's pid.
    from: service.pid_file
    default: /run/nginx.pid
    pattern: "/[A-Za-z0-9_./@-]+"
  connections:
    type: integer
    description: What each worker may hold. It needs as many file descriptors, two for each request that is proxied.
    from: service.nginx_worker_connections
    default: 4096
    min: 64
    max: 65535
  error_log:
    type: text
    description: The log in which nginx says that it has too few.
    from: service.log_path
    default: /var/log/nginx/error.log
    pattern: "/[A-Za-z0-9_./@-]+"
  said_lately:
    type: text
    description: An awk program that prints a line of the last quarter of an hour in which nginx says so.
    default: >-
      BEGIN { since = strftime("%Y/%m/%d %H:%M:%S", systime() - 900) } /worker_connections/ && substr($0, 1, 19) >= since { print; exit }

diagnose:
  - name: it_says_that_it_has_too_few
    type: command
    argv: [awk, "${params.said_lately}", "${params.error_log}"]
    expect_exit: [0, 2]
    expect: >-
      result.stdout != '' || incident.events.exists(e, e.message.matches('(?i)worker_connections'))
    timeout: 3500ms
    reason: Who waits for an nginx that has slots left waits for its upstream.
  - name: new_connections_reach_it
    type: command
    argv: [awk, "NR == 1 { n = $1 } NR == 2 { exit n * 100 < $1 * 95 }", /proc/sys/net/netfilter/nf_conntrack_count, /proc/sys/net/netfilter/nf_conntrack_max]
    expect_exit: [0, 1, 2]
    expect: "result.exit == 0 ? false : null"
    reason: A full table of tracked connections lets no new one through, to whomever it goes.
  - name: probe_configuration_is_valid
    type: command
    when: >-
      !incident.events.exists(e, e.message.matches('(?i)/(client_body|body|proxy|fastcgi|scgi|uwsgi|[a-z_]+_temp)/.*permission denied'))
    reason: The test gives its temporary directories back to its workers, which is a repair and no look.
    weight: weak
    argv: [nginx, -t, -q, -c, "${params.configuration}"]
    timeout: 3500ms
  - name: the_directive_is_there_and_lower
    type: command
    argv: [sed, -n, -E, "s/^[^#]*worker_connections[[:space:]]+([0-9]+);.*/\\1/p", "${params.configuration}"]
    expect: "result.stdout.matches('^[0-9]+$') && int(result.stdout) < params.connections ? null : false"
  - name: probe_master_process_runs
    type: process
    match: { pid_file: "${params.pid_file}" }
    operation: count
    expect: result.count == 1
    weight: weak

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
  - name: master_process_runs
    type: process
    match: { pid_file: "${params.pid_file}" }
    operation: count
    expect: result.count == 1
    fail_action: escalate
  - name: configuration_is_valid
    type: command
    argv: [nginx, -t, -q, -c, "${params.configuration}"]
    timeout_seconds: 20
    fail_action: escalate
  - name: it_said_so_lately
    type: command
    argv: [awk, "${params.said_lately}", "${params.error_log}"]
    expect_exit: [0, 2]
    expect: >-
      result.stdout != '' || incident.events.exists(e, e.message.matches('(?i)worker_connections'))
    timeout_seconds: 10
    fail_action: escalate
    reason: Only an nginx that has too few is given more.
  - name: the_directive_stands_there_once
    type: command
    argv: [grep, -E, -c, "^[^#]*worker_connections[[:space:]]+[0-9]+;", "${params.configuration}"]
    expect: "result.stdout == '1'"
    fail_action: escalate
    reason: Where it stands elsewhere or not at all, a person has to edit the file.
  - name: it_is_lower_now
    type: command
    argv: [sed, -n, -E, "s/^[^#]*worker_connections[[:space:]]+([0-9]+);.*/\\1/p", "${params.configuration}"]
    expect: result.stdout.matches('^[0-9]+$') && int(result.stdout) < params.connections
    fail_action: escalate
    reason: What is not enough after it was raised needs a person, or more hosts.

steps:
  - name: keep_a_copy
    type: command
    argv: [cp, -p, --, "${params.configuration}", "${params.configuration}.hale"]
    timeout_seconds: 10
    fail_action: escalate
  - name: raise_it
    type: command
    argv: [sed, -i, -E, "s/^([^#]*worker_connections[[:space:]]+)[0-9]+;/\\1${params.connections};/", "${params.configuration}"]
    timeout_seconds: 10
  - name: test_the_configuration
    type: command
    argv: [nginx, -t, -q, -c, "${params.configuration}"]
    timeout_seconds: 20
  - name: reload_gracefully
    type: process
    match: { pid_file: "${params.pid_file}", limit: 1 }
    operation: signal
    signal: HUP
    grace: 0s

verification:
  - name: new_clients_are_served
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: master_process_still_runs
    type: process
    match: { pid_file: "${params.pid_file}" }
    operation: count
    expect: result.count == 1
    hold: 2s

rollback:
  - name: put_the_copy_back
    type: command
    argv: [cp, -p, --, "${params.configuration}.hale", "${params.configuration}"]
    undoes: raise_it
    timeout_seconds: 10
  - name: load_what_was_before
    type: process
    match: { pid_file: "${params.pid_file}", limit: 1 }
    operation: signal
    signal: HUP
    grace: 0s
    undoes: raise_it
