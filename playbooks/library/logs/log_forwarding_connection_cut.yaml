metadata:
  name: log_forwarding_connection_cut
  version: "2.0.0"
  summary: Close a log shipper's dead TCP connection, so that it reconnects and keeps its queue.
  description: >
    Log lines no longer arrive at the central collector although the log daemon or shipper (rsyslog, syslog-ng, Fluent
    Bit, Vector, Promtail) runs and logs no error: it goes on sending into a connection that a firewall, a load
    balancer or the collector has forgotten, and nothing of it is acknowledged. Makes sure that the collector takes
    new connections, and cuts the dead one, so that the daemon connects again and keeps what waits in its queue.
  tags: [logs, rsyslog, shipper, forwarding, connection, firewall]
  impact: change
  requires: [ss >= 5.8]
  idempotent: true
  proof: proven
  services: [rsyslog, syslog-ng, fluent-bit, fluentd, filebeat, promtail, vector, logstash]
  not_when: [the collector is down, the disk of the logs is full]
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
  symptom:
    type: text
    description: What identifies the connection. Its data is `unacknowledged`, or a local receiver leaves it `unread`.
    default: unacknowledged
    one_of: [unacknowledged]
  dead: { obsolete: true }

diagnose:
  - name: retransmits_without_response
    type: command
    when: has(service.unit)
    argv: [ss, --tcp, --numeric, --options, --cgroup, --no-header, state, established]
    expect: >-
      result.stdout.matches('(?m)^\\d+ +[1-9].* timer:[(]on,[^,]*,([3-9]|\\d\\d)[)].*' +
      ' cgroup:(/[^/ ]+[.]slice)*/' + service.unit.quoteRegex() + ' *$')
    measures: true
    recheck: true
  - { name: is_running, type: condition, when: has(facts.unit), condition: facts.unit.is_active }

pre_execution_checks:
  - use: severity_warrants_action
  - { name: has_unit, type: condition, condition: has(service.unit), fail_action: escalate }
  - name: sockets
    type: command
    argv: [ss, --tcp, --numeric, --options, --cgroup, --no-header, state, established]
    expect: result.dropped_bytes == 0
    fail_action: escalate
  - name: unread
    type: inspect
    source: list
    items: ${checks.sockets.stdout.lines()}
    pattern: '^[1-9]'
    select: item.words()[3] + ' ' + item.words()[2]
  - name: stalled
    type: inspect
    source: list
    items: ${checks.sockets.stdout.lines()}
    pattern: ' cgroup:(/[^/ ]+[.]slice)*/${service.unit.quoteRegex()} *$'
    where: >-
      params.symptom == 'unread' ? item.words()[2] + ' ' + item.words()[3] in checks.unread.items :
      item.matches('^\\d+ +[1-9].* timer:[(]on,[^,]*,([3-9]|\\d\\d)[)]')
    select: item.words()
    expect: result.count == 1
    fail_action: escalate
    reason: If several connections stall at once, the network or the receiver is at fault.
  - name: connection
    type: value
    values: { local: "checks.stalled.items[0][2]", peer: "checks.stalled.items[0][3]" }
  - name: receiver_takes_connections
    type: command
    argv: [curl, --silent, --max-time, "1", --output, /dev/null, --write-out, "%{time_connect}",
      "telnet://${checks.connection.peer}"]
    expect_exit: [0, 28, 56]
    expect: result.stdout.matches('[1-9]')
    fail_action: escalate
    reason: While the receiver is unreachable, no new connection is possible, and the old one may recover.

steps:
  - name: close_connection
    type: command
    argv: [ss, --tcp, --numeric, --no-header, --kill, state, established,
      src, "${checks.connection.local}", dst, "${checks.connection.peer}"]
    expect: result.stdout.trim() != ''
    reason: A restart would lose the messages that wait in memory.

verification:
  - use: check_passes
  - name: has_reconnected
    type: command
    argv: [ss, --tcp, --numeric, --cgroup, --no-header, state, established, dst, "${checks.connection.peer}"]
    expect: result.stdout.matches('(?m) cgroup:(/[^/ ]+[.]slice)*/' + service.unit.quoteRegex() + ' *$')
    retries: 60
    hold: 2s

no_rollback_reason: A closed connection cannot be reopened.
