metadata:
  name: log_forwarding_unread_cut
  version: "2.0.0"
  alias_of: log_forwarding_connection_cut
  replace_diagnose: true
  summary: Close a log shipper's connection that a local receiver no longer reads.
  description: >
    Log forwarding stalls and no forwarded line arrives, although rsyslog or the shipper runs and logs no error: the
    collector, relay or tunnel on this host no longer reads its session, and what was sent lies unread in the socket.
    Makes sure that the receiver accepts new connections, and cuts the stuck one, so that the daemon connects again
    and keeps what waits in its queue.
  tags: [logs, rsyslog, shipper, forwarding, connection, relay]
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
  symptom: { default: unread, one_of: [unread] }
  unread: { obsolete: true }

diagnose:
  - name: sent_data_is_unread
    type: command
    argv: [ss, --tcp, --numeric, --cgroup, --no-header, state, established, dst, 127.0.0.0/8]
    expect: >-
      has(service.unit) &&
      result.stdout.matches('(?m)^0 .* cgroup:(/[^/ ]+[.]slice)*/' + service.unit.quoteRegex() + ' *$') &&
      result.stdout.matches('(?m)^[1-9]')
    measures: true
    recheck: true
  - { name: is_running, type: condition, condition: facts.service.is_running && !facts.service.is_suspended }

pre_execution_checks:
  - name: before
    type: command
    argv: [ss, -tnH, --info, --processes, state, established, src, "${checks.connection.peer}",
      dst, "${checks.connection.local}"]
  - { name: watch, type: wait, duration: 3s }
  - name: readers
    type: inspect
    source: processes
    where: checks.before.stdout.contains('pid=' + string(item.pid) + ',')
    select: item.state
    expect: result.count > 0 && result.items.all(state, state in ['S', 'T'])
    fail_action: escalate
    reason: A reader that computes or waits for its disk is working.
  - name: watch_longer
    type: wait
    when: "'S' in checks.readers.items"
    duration: 20s
    reason: It may only be pausing.
  - name: after
    type: command
    argv: [ss, -tnH, --info, state, established, src, "${checks.connection.peer}", dst, "${checks.connection.local}"]
  - name: nothing_was_read
    type: value
    values:
      before: int(checks.before.stdout.capture('bytes_received:(\\d+)')) - int(checks.before.stdout.words()[0])
      after: int(checks.after.stdout.capture('bytes_received:(\\d+)')) - int(checks.after.stdout.words()[0])
    expect: result.after == result.before
    fail_action: escalate
    reason: The receiver is only slow.
  - name: receiver_accepted_connection
    type: command
    argv: [ss, -tnH, --listening, sport, "=", "${checks.connection.peer.capture(':[0-9]+$')}"]
    expect: result.stdout != '' && !result.stdout.matches('LISTEN +[1-9]')
    fail_action: escalate
    reason: The kernel completes connections even if the whole receiver hangs.
  - name: send_queue_is_empty
    type: command
    argv: [ss, -tnH, state, established, src, "${checks.connection.local}", dst, "${checks.connection.peer}"]
    expect: result.stdout.matches('^\\d+ +0 ')
    retries: 3
    retry_delay: 130ms
    fail_action: escalate
    reason: The shipper counts that data as delivered, and closing the connection would discard it.
