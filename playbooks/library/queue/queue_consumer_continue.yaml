metadata:
  name: queue_consumer_continue
  version: "1.0.0"
  description: >
    A queue grows in a broker that is well (RabbitMQ, NATS, Redis), since the program that reads it was stopped by a
    signal: it stays connected, state T in ps, keeps its messages unacknowledged and takes no more, so that
    messages wait in the queue. Lets it go on with SIGCONT; nothing is restarted, and no message is touched.
  tags: [queue, consumer, worker, backlog, stopped, signal]
  impact: routine
  idempotent: true
  proof: proven
  services: [rabbitmq, nats, redis]
  aliases: [valkey]
  not_when:
    - consumers are working on a batch
    - has no consumer
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: rabbitmq_queue_messages*, direction: above }
    logs:
      - "(queue|backlog|stream|list).{0,60}(deep|length|depth|backlog|messages|jobs|grows|behind)"
      - "(messages|jobs|mails|orders) (are )?(ready|wait|waiting|pending|pile)"
      - "[0-9<*>]+ unack(ed|nowledged)"
  max_route: execute
  scope: service
  max_duration: 3m
  references:
    - https://man7.org/linux/man-pages/man7/signal.7.html
    - https://www.rabbitmq.com/docs/consumers

parameters:
  whom_it_keeps_waiting:
    type: text
    description: >-
      An awk program that prints the units of which a stopped process is connected to a port of the broker's unit. It is told
      processes, ports that are listened at and the broker's unit, and reads connections.
    default: >-
      function pids(line, of, n) { n = 0; while (match(line, /pid=[0-9]+/)) { of[++n] = substr(line, RSTART + 4, RLENGTH - 4); line = substr(line, RSTART + RLENGTH) } return n }
      function port(address) { sub(/.*:/, "", address); return address }
      BEGIN { n = split(ARGV[1], line, "\n"); for (i = 1; i <= n; i++) { split(line[i], f, " "); stat[f[1]] = f[2]; unit[f[1]] = f[3] }
      n = split(ARGV[2], line, "\n"); for (i = 1; i <= n; i++) { split(line[i], f, " "); m = pids(line[i], p); for (k = 1; k <= m; k++) if (unit[p[k]] == ARGV[3]) its[port(f[4])] = 1 }
      ARGC = 1 }
      port($4) in its { m = pids($0, p); for (k = 1; k <= m; k++) { u = unit[p[k]]; if (stat[p[k]] ~ /^T/ && u ~ /[.]service$/ && u != ARGV[3] && !(u in told)) { told[u] = 1; print u } } }

diagnose:
  - name: a_queue_is_told_of
    type: condition
    condition: "incident.events.exists(e, e.message.matches('(?i)(queue|backlog|messages|jobs|unack|consumer)'))"
  - name: a_process_of_another_unit_is_stopped
    type: command
    when: has(service.unit)
    argv: [ps, -e, -o, "stat=,unit:200="]
    expect: "result.stdout.matches('(?m)^T[^ ]* +[^ ]+[.]service *$') && !result.stdout.matches('(?m)^T[^ ]* +' + service.unit + ' *$')"
    reason: A broker that is stopped itself has playbooks of its own.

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
  - name: its_unit_is_known
    type: condition
    condition: has(service.unit)
    fail_action: escalate
    reason: Configure `unit` of this service, so that its clients can be told from those of others.
  - name: processes
    type: command
    argv: [ps, -e, -o, "pid=,stat=,unit:200="]
    timeout_seconds: 5
    fail_action: escalate
  - name: ports
    type: command
    argv: [ss, --tcp, --listening, --numeric, --processes, --no-header]
    timeout_seconds: 5
    fail_action: escalate
  - name: connections
    type: command
    argv: [ss, --tcp, --numeric, --processes, --no-header, state, established]
    timeout_seconds: 10
    fail_action: escalate
  - name: one_client_of_it_is_stopped
    type: command
    argv: [awk, "${params.whom_it_keeps_waiting}", "${checks.processes.stdout}", "${checks.ports.stdout}", "${service.unit}"]
    stdin: ${checks.connections.stdout}
    expect: "result.stdout.trim().matches('^[A-Za-z0-9_.@:-]+[.]service$')"
    timeout_seconds: 5
    fail_action: escalate
    reason: Who reads the queue is at work, gone, or on another host.
  - name: no_copy_is_being_made
    type: process
    match: { cmdline: "^([^ ]*/)?((cp|mv|rclone|tar|bsdtar|cpio|dd|ddrescue|restic|borg|criu|lvcreate|xfsdump)( |$)|rsync -?[^-])" }
    operation: count
    expect: result.count == 0
    fail_action: escalate
    reason: Whoever copies its files may have stopped it for that; if it goes on now, the copy is torn.

steps:
  - name: let_it_go_on
    type: command
    argv: [systemctl, kill, --signal=CONT, --kill-who=all, "${checks.one_client_of_it_is_stopped.stdout.trim()}"]
    timeout_seconds: 20
    fail_action: escalate
  - name: the_check_looks_again
    type: metric_check
    when: "incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))"
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 20
    retry_delay: 500ms
    fail_action: warn
    reason: What piled up for long takes longer to be read.

verification:
  - name: it_is_not_stopped_again
    type: command
    argv: [ps, -e, -o, "stat=,unit:200="]
    expect: "!result.stdout.matches('(?m)^T[^ ]* +' + checks.one_client_of_it_is_stopped.stdout.trim() + ' *$')"
    timeout_seconds: 10
    hold: 1s

no_rollback_reason: A process that runs is what everybody expects; who stops it on purpose sets the
  tag `maintenance_mode`.
