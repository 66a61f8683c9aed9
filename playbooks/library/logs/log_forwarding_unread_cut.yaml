metadata:
  name: log_forwarding_unread_cut
  version: "1.2.0"
  description: >
    Log forwarding stalls and no forwarded line arrives, although rsyslog or the shipper runs and logs no error: the
    collector, relay or tunnel on this host no longer reads its session, and what was sent lies unread in the socket.
    Makes sure that the receiver accepts new connections, and cuts the stuck one, so that the daemon connects again and
    keeps what waits in its queue.
  tags: [logs, rsyslog, shipper, forwarding, connection, relay]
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
      - "\\bno (forwarded|new) (log|syslog) (messages?|lines?)"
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
  unread:
    type: text
    description: An awk program that prints the two ends of a unit's connections at whose other end something lies
      unread, and how many bytes were read there so far.
    default: >-
      BEGIN { unit = "/" ARGV[1]; ARGC = 1 }
      { for (i = 5; i <= NF; i++) { if (substr($i, length($i) - length(unit) + 1) == unit) its[$3 " " $4];
      if ($1 > 0 && $i ~ /^bytes_received:/) taken[$4 " " $3] = substr($i, 16) - $1 } }
      END { for (ends in its) if (ends in taken) printf "%s %.0f\n", ends, taken[ends] }

diagnose:
  - name: what_it_sent_lies_unread
    measures: true
    type: command
    recheck: true
    argv: [ss, --tcp, --numeric, --cgroup, --no-header, state, established, dst, 127.0.0.0/8]
    expect: has(service.unit) && result.stdout.matches('(?m)^0 .*/' + service.unit + ' *$') && result.stdout.matches('(?m)^[1-9]')
  - name: it_runs
    type: command
    when: has(service.unit)
    argv: [ps, -e, -o, "stat=,unit:200="]
    expect: result.stdout.matches('(?m)^[RS][^ ]* +' + service.unit + ' *$')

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
  - name: connections
    type: command
    argv: [ss, --tcp, --numeric, --info, --oneline, --cgroup, --no-header, state, established, dst, 127.0.0.0/8]
    timeout_seconds: 5
    fail_action: escalate
  - name: the_dead_one
    type: command
    argv: [awk, "${params.unread}", "${service.unit}"]
    stdin: ${checks.connections.stdout}
    expect: result.stdout.trim().matches('^[0-9.:]+ [0-9.:]+ [0-9]+$')
    timeout_seconds: 5
    fail_action: escalate
    reason: Where several are not read, the receiver as a whole is behind.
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
  - name: give_it_time
    type: wait
    duration: 3s
  - name: its_other_end
    type: command
    argv: [ss, --tcp, --numeric, --processes, --no-header, state, established, src, "${checks.its_collector.stdout}", dst, "${checks.its_own_end.stdout}"]
    timeout_seconds: 5
    fail_action: escalate
  - name: the_states_of_its_readers
    type: command
    argv: [awk, 'BEGIN { RS = "," } /^pid=[0-9]+$/ { file = "/proc/" substr($0, 5) "/stat"; line = "?"; getline line < file; close(file);
      sub(/.*[)] /, "", line); printf "%s", substr(line, 1, 1) }']
    stdin: ${checks.its_other_end.stdout}
    expect: result.stdout.matches('^[ST]+$')
    reason: A reader that computes, or waits for its disk, is at work.
    timeout_seconds: 5
    fail_action: escalate
  - name: give_it_more_time
    type: wait
    when: checks.the_states_of_its_readers.stdout.contains('S')
    duration: 20s
    reason: A reader that is not stopped may only pause.
  - name: its_port
    type: command
    argv: [expr, "${checks.its_collector.stdout}", ":", '.*\(:[0-9]*\)']
    timeout_seconds: 5
    fail_action: escalate
  - name: it_accepted_the_new_one
    type: command
    argv: [ss, --tcp, --numeric, --listening, --no-header, sport, "=", "${checks.its_port.stdout.trim()}"]
    expect: result.stdout != '' && !result.stdout.matches('LISTEN +[1-9]')
    timeout_seconds: 5
    fail_action: escalate
    reason: The kernel takes connections also for a receiver that hangs as a whole.
  - name: connections_since
    type: command
    argv: [ss, --tcp, --numeric, --info, --oneline, --cgroup, --no-header, state, established, dst, 127.0.0.0/8]
    timeout_seconds: 5
    fail_action: escalate
  - name: nothing_was_read
    type: command
    argv: [awk, "${params.unread}", "${service.unit}"]
    stdin: ${checks.connections_since.stdout}
    expect: result.stdout == checks.the_dead_one.stdout
    timeout_seconds: 5
    fail_action: escalate
    reason: A receiver that is only slow gets on.
  - name: nothing_waits_to_be_sent
    type: command
    argv: [ss, --tcp, --numeric, --no-header, state, established, src, "${checks.its_own_end.stdout}", dst, "${checks.its_collector.stdout}"]
    expect: result.stdout.matches('^[0-9]+ +0 ')
    timeout_seconds: 5
    retries: 3
    retry_delay: 130ms
    fail_action: escalate
    reason: The daemon takes what is in the send queue for delivered, and a cut discards it.

steps:
  - name: cut_the_dead_connection
    type: command
    argv: [ss, --tcp, --numeric, --no-header, --kill, state, established, src, "${checks.its_own_end.stdout}", dst, "${checks.its_collector.stdout}"]
    expect: result.stdout.trim() != ''
    timeout_seconds: 10
    fail_action: escalate
    reason: The daemon is told that it is lost. A restart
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
