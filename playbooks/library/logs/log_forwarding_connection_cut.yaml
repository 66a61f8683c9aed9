metadata:
  name: log_forwarding_connection_cut
  version: "1.2.0"
  description: >
    Log lines no longer arrive at the central collector although the log daemon or shipper (rsyslog,
    syslog-ng, Fluent Bit, Vector, Promtail) runs and logs no error: it goes on sending into a connection
    that a firewall, a load balancer or the collector has forgotten, and nothing of it is acknowledged.
    Makes sure that the collector takes new connections, and cuts the dead one, so that the daemon
    connects again and keeps what waits in its queue.
  tags: [logs, rsyslog, shipper, forwarding, connection, firewall]
  impact: change
  requires: [ss >= 5.8]
  idempotent: true
  proof: proven
  services: [rsyslog, syslog-ng, fluent-bit, fluentd, filebeat, promtail, vector, logstash]
  not_when:
    - the collector is down
    - the disk of the logs is full
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
      - { metric: "rsyslog_queue_size*", direction: above }
      - { metric: "fluentbit_output_retries_failed*", direction: above }
    logs:
      - "\\b(messages?|lines?|logs?|entries)\\b.*\\b(don.?t|do(es)? not|did(n.?t| not)|no longer|never|not) (arriv|reach|get to)"
      - "no (new )?(log|syslog) (messages?|lines?).*(collector|server|central)"
      - "\\b(ship(per|ping)?|forward(er|ing)?|collector)\\b.*\\b(behind|lag(s|ging)?|backlog|stuck|stalled|delayed|not (sent|shipped|forwarded))\\b"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man8/ss.8.html
    - https://www.rsyslog.com/doc/configuration/modules/omfwd.html

parameters:
  dead:
    type: text
    description: >-
      An awk program that prints the two ends of the connections of a unit on which the kernel has repeated itself in
      vain for seconds. One whose receiver reads nothing, but lives, has another timer.
    default: >-
      BEGIN { n = split(ARGV[1], line, "\n"); for (i = 1; i <= n; i++) { split(line[i], word, " ");
      if (word[2] > 0 && line[i] ~ /timer:\(on,[^,]*,([3-9]|[1-9][0-9])\)/ && index(line[i] " ", "/" ARGV[2] " ")) print word[3], word[4] } }

diagnose:
  - name: it_sends_into_a_dead_connection
    measures: true
    type: command
    recheck: true
    when: has(service.unit)
    argv: [ss, --tcp, --numeric, --options, --cgroup, --no-header, state, established]
    expect: >-
      result.stdout.matches('(?m)^[0-9]+ +[1-9][0-9]* .* timer:[(]on,[^,]*,([3-9]|[1-9][0-9])[)].*/' + service.unit + ' *$')
    reason: What it sent was repeated three times, and nobody has acknowledged it.
  - name: it_runs
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: result.active_state == 'active'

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
  - name: it_has_a_unit
    type: condition
    condition: has(service.unit)
    fail_action: escalate
  - name: its_connections
    type: command
    argv: [ss, --tcp, --numeric, --options, --cgroup, --no-header, state, established]
    timeout_seconds: 5
    fail_action: escalate
  - name: the_dead_one
    type: command
    argv: [awk, "${params.dead}", "${checks.its_connections.stdout}", "${service.unit}"]
    expect: result.stdout.trim().matches('^[^ \n]+:[0-9]+ [^ \n]+:[0-9]+$')
    timeout_seconds: 5
    fail_action: escalate
    reason: Where several are dead at once, it is rather the network.
  - name: its_own_end
    type: command
    argv: [awk, "BEGIN { split(ARGV[1], end, \" \"); printf \"%s\", end[1] }", "${checks.the_dead_one.stdout}"]
    timeout_seconds: 5
    fail_action: escalate
  - name: its_collector
    type: command
    argv: [awk, "BEGIN { split(ARGV[1], end, \" \"); printf \"%s\", end[2] }", "${checks.the_dead_one.stdout}"]
    timeout_seconds: 5
    fail_action: escalate
  - name: its_collector_takes_new_connections
    type: command
    argv: [curl, --silent, --max-time, "1", --output, /dev/null, --write-out, "%{time_connect}", "telnet://${checks.its_collector.stdout}"]
    expect_exit: [0, 28, 56]
    expect: result.stdout.matches('[1-9]')
    timeout_seconds: 5
    fail_action: escalate
    reason: While the collector or the way to it is down, a new connection can't be had, and the old one may live again.

steps:
  - name: cut_the_dead_connection
    type: command
    argv: [ss, --tcp, --numeric, --no-header, --kill, state, established, src, "${checks.its_own_end.stdout}", dst, "${checks.its_collector.stdout}"]
    expect: result.stdout.trim() != ''
    timeout_seconds: 10
    fail_action: escalate
    reason: The daemon is told that it is lost, as the kernel would tell it after a quarter of an hour. A restart
      would lose what waits in its memory.

verification:
  - name: its_check_is_content
    type: metric_check
    when: "incident.events.exists(e, e.kind == 'check_failed')"
    series: >-
      check.state{check="${incident.events.filter(e, e.kind == 'check_failed')[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 60
    retry_delay: 1s
  - name: it_is_connected_again
    type: command
    argv: [ss, --tcp, --numeric, --cgroup, --no-header, state, established, dst, "${checks.its_collector.stdout}"]
    expect: "result.stdout.matches('(?m)/' + service.unit + ' *$')"
    retries: 60
    retry_delay: 1s
    hold: 2s
  - name: its_unit_is_active
    type: systemd_unit
    unit: ${service.unit}
    expect_state: active

no_rollback_reason: A dead connection is nothing to go back to.
