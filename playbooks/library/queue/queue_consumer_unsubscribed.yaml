metadata:
  name: queue_consumer_unsubscribed
  version: "1.1.0"
  description: >
    The check of a worker fails since messages, orders or jobs pile up in its RabbitMQ queue: "CRITICAL: 400 messages wait in
    queue orders", the queue depth is high. The broker says that this queue has no consumer, and the worker runs idle: it lost its
    subscription (AMQP or STOMP) in a reload, or its channel was closed. Restarts the worker, which subscribes as it starts, and waits until
    the check is content. The broker and the messages are not touched.
  tags: [queue, consumer, worker, backlog, rabbitmq, subscription]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the broker itself is down
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
    logs:
      - "\\b(jobs?|orders?|messages?|mails?|tasks?|items?|events?) (are |is )?(ready|wait|pend|queue|left|unprocessed|pile|in )"
      - "(queue|backlog).*(critical|warning|deep|depth|long|grow|wait|pending|ready|messages)"
  max_route: execute
  scope: service
  max_duration: 20m
  references:
    - https://www.rabbitmq.com/docs/consumer-cancel
    - https://www.rabbitmq.com/docs/stomp

parameters:
  ports:
    type: text
    description: A regular expression over the ports of the broker.
    default: (567[12]|6161[34])
  said:
    type: text
    description: What the failing check said, with the name of the queue in it.
    from: "incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].message"
    default: check
    pattern: "(?s)check.*"
  # What the check said is handed over as a value, _1, and is never part of the program.
  unread:
    type: text
    description: >-
      An Erlang expression for the number of messages in the queues that a text names and that nobody consumes or has a
      message of. Queues in which messages are meant to lie do not count.
    default: >-
      Words = [string:trim(W, trailing, ".") || W <- re:split(_1, "[^A-Za-z0-9_.-]+")],
      lists:sum([Ready || Q <- rabbit_amqqueue:list(), {resource, _, _, Name} <- [amqqueue:get_name(Q)], lists:member(Name, Words),
      re:run(Name, "(^|[^a-z])(dead|dl[qx]|parked|parking|fail|error|poison|retry|delay|quarantine|hold)", [caseless]) == nomatch,
      [{_, Ready}, {_, 0}, {_, 0}] <- [rabbit_amqqueue:info(Q, [messages_ready, consumers, messages_unacknowledged])]]).
  other_work:
    type: text
    description: >-
      An awk program that prints whether a unit mostly publishes, or consumes something. It is told connections, the unit
      and the broker's ports, and reads channels.
    default: >-
      function bytes(of, what) { return match(of, what ":[0-9]+") ? substr(of, RSTART + length(what) + 1, RLENGTH - length(what) - 1) + 0 : 0 }
      function port(address) { sub(/.*:/, "", address); return address }
      BEGIN { FS = "\t"; n = split(ARGV[1], line, "\n"); for (i = 1; i <= n; i++) { split(line[i], f, " ");
      if (index(line[i] " ", "/" ARGV[2] " ") && f[4] ~ ":" ARGV[3] "$") { its[port(f[3])]; sent += bytes(line[i], "bytes_sent"); got += bytes(line[i], "bytes_received") } }
      if (sent > 2 * got + 2048) print "publishes"; ARGC = 1 }
      { split($1, f, " "); if (port(f[1]) in its && $2 + $3 > 0) print "consumes" }

diagnose:
  - name: it_is_a_client_of_the_broker_here
    type: command
    argv: [ss, --tcp, --numeric, --cgroup, --no-header, state, established, state, listening]
    expect: >-
      has(service.unit) && result.stdout.matches('(?m)^LISTEN .*:' + params.ports + ' ') &&
      result.stdout.matches('(?m)^ESTAB .*:' + params.ports + ' +cgroup:.*/' + service.unit + '( |$)') && !service.unit.startsWith('rabbitmq-server') &&
      incident.events.exists(e, e.message.startsWith('check '))
    reason: One that has lost its connection too is for subscriber_restart.
  - name: nobody_consumes_the_queue_of_its_check
    type: command
    argv: [rabbitmqctl, -q, eval, "${params.unread}", "${params.said}"]
    expect: result.stdout.matches('^[1-9]')
    timeout: 7s
  - name: it_is_not_at_work
    type: command
    argv: [ps, -e, -L, -o, "stat=,unit:200="]
    expect: "has(service.unit) && !result.stdout.matches('(?m)^[^S][^ ]* +' + service.unit + ' *$')"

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
  - name: it_has_a_unit_and_a_check
    type: condition
    condition: "has(service.unit) && incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))"
    fail_action: escalate
  - name: its_process
    type: systemd_unit
    unit: ${service.unit}
    expect: result.active_state == 'active' && result.main_pid > 0
    fail_action: escalate
  - name: nobody_has_told_it_to_wait
    type: command
    argv: [find, /, -maxdepth, "0", -exec, journalctl, --unit, "${service.unit}", --lines=20, --output=cat, --quiet, --no-pager, ";",
      "${has(service.log_path) ? ['-exec', 'tail', '--lines=20', service.log_path, ';'] : []}"]
    expect: >-
      !result.stdout.matches('(?i)(^|[^a-z])(paus(e|ed|ing)|suspended|on hold|held (back|by)|drain(ed|ing)|maintenance|standby|circuit)([^a-z]|$)')
    timeout: 10s
    fail_action: escalate
    reason: One that is started anew knows nothing of it, and goes on with what somebody holds back.
  - name: its_work_before
    type: command
    argv: [ps, -o, "pid=,cputimes=", --pid, "${checks.its_process.main_pid}", --ppid, "${checks.its_process.main_pid}"]
    fail_action: escalate
  - name: what_waits
    type: command
    argv: [rabbitmqctl, -q, eval, "${params.unread}", "${params.said}"]
    expect: result.stdout.matches('^[1-9]')
  - name: its_connections
    type: command
    argv: [ss, --tcp, --numeric, --cgroup, --info, --oneline, --no-header, state, established]
    expect: result.dropped_bytes == 0 && result.stdout.contains('/' + service.unit)
    fail_action: escalate
  - name: channels
    type: command
    argv: [rabbitmqctl, -q, list_channels, name, consumer_count, messages_unacknowledged]
    fail_action: escalate
  - name: it_has_no_other_work
    type: command
    argv: [awk, "${params.other_work}", "${checks.its_connections.stdout}", "${service.unit}", "${params.ports}"]
    stdin: ${checks.channels.stdout}
    expect: result.stdout == ''
    fail_action: escalate
    reason: It may be who fills this queue, and not who should read it.
  - name: watch_it
    type: command
    argv: [sleep, "5"]
  - name: nothing_was_taken
    type: command
    argv: [rabbitmqctl, -q, eval, "${params.unread}", "${params.said}"]
    expect: int(result.stdout.trim()) >= int(checks.what_waits.stdout.trim())
    reason: It has subscribed again by itself, or fetches its messages one by one.
  - name: it_did_no_work
    type: command
    argv: [ps, -o, "pid=,cputimes=", --pid, "${checks.its_process.main_pid}", --ppid, "${checks.its_process.main_pid}"]
    expect: result.stdout == checks.its_work_before.stdout
    fail_action: escalate
    reason: What computes is at work on a long job, and would have to begin it anew.
  - name: a_restart_loses_nothing
    type: systemd_unit
    unit: ${service.unit}
    operation: may_restart
    expect: result.blocked_on == []
    timeout: 15s
    fail_action: escalate

steps:
  - name: restart_it
    type: systemd_unit
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout: 100s
    fail_action: escalate

verification:
  - name: its_unit_stays_active
    type: systemd_unit
    unit: ${service.unit}
    expect_state: active
    hold: 2s
  - name: the_check_is_content
    type: metric_check
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    timeout: 2s
    retries: 60
    retry_delay: 5s

no_rollback_reason: It held no message and did nothing.
