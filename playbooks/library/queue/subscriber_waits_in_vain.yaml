metadata:
  name: subscriber_waits_in_vain
  version: "1.2.0"
  description: >
    A worker that gets its jobs or requests from NATS answers no more: "nats: timeout", "no reply from the service", "request
    timed out", jobs stay undone. It is alive and subscribed, logs nothing, and does not even read what the broker
    sends it: in the middle of a job it has asked another service something, without a timeout, and the answer never
    came. Makes sure that it has been so for minutes and that the other service takes new connections, restarts the
    worker, and waits until the check that told of it is content.
  tags: [subscriber, worker, nats, request, reply, hang, timeout]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - no responders
    - the broker itself is down
    - slow consumer
  signature:
    series:
      - { metric: check.state, direction: above }
    logs:
      - "\\b(no|without( an)?|never an?) (answer|reply|response|result)\\b"
      - "\\b(did not|didn't|does not|doesn't) (answer|reply|respond)\\b"
      - "(request|reply|job|worker|subscriber)\\b.*\\btime(d |-)?out"
      - "check .* fails: .* did not end within"
  max_route: execute
  scope: service
  max_duration: 45m
  references:
    - https://docs.nats.io/nats-concepts/core-nats/reqreply
    - https://man7.org/linux/man-pages/man8/ss.8.html

parameters:
  longest_wait:
    type: duration
    description: How long a consumer may wait for the answer of another service while it works on a job.
    default: 5m
    min: 60
    max: 1800
  awaited:
    type: text
    description: >-
      An awk program that prints both ends of the one connection of a unit, beside those to its broker, where nothing came
      after it last sent something, for some milliseconds at least. It prints nothing if there are several, or if a database or a
      collector of logs or metrics is there. An answer from nearby comes in the millisecond of its question, which is answered then.
    default: >-
      function port(address) { sub(/.*:/, "", address); return address }
      function since(what) { return match($0, what ":[0-9]+") ? substr($0, RSTART + length(what) + 1, RLENGTH - length(what) - 1) + 0 : -1 }
      BEGIN { unit = ARGV[1]; least = ARGV[2]; ARGC = 1 }
      index($0 " ", "/" unit " ") && port($4) != 4222 { n++; at = $3 " " $4; silent = since("lastrcv"); sent = since("lastsnd");
      if (sent < 0 || silent < sent || silent == sent && since("bytes_received") > 0 || sent < least || since("data_segs_out") > 20 + 10 * since("data_segs_in") ||
      port($4) ~ /^(514|601|2003|5044|12201|24224|1433|1521|330[67]|5000|543[2-9]|6379|6432|8123|9042|9200|2701[7-9])$/) other = 1 }
      END { if (n == 1 && !other) printf "%s", at }
  taken:
    type: text
    description: >-
      An awk program that prints how many bytes a unit has read of what its broker sent, if some wait to be read. Where the
      broker has given it up meanwhile, one more is counted among those that wait.
    default: >-
      BEGIN { unit = ARGV[1]; ARGC = 1 } { n = $1 ~ /^[0-9]+$/ ? 1 : 2 }
      index($0 " ", "/" unit " ") && $(n + 3) ~ /:4222$/ && match($0, /bytes_received:[0-9]+/) { waits += $n; got += substr($0, RSTART + 15, RLENGTH - 15) - $n }
      END { if (waits > 0) printf "%.0f", got }
  computed:
    type: text
    description: An awk program that prints how many seconds the processes of a unit have computed.
    default: 'BEGIN { unit = ARGV[1]; ARGC = 1 } $3 == unit { n += $2; found = 1 } END { if (found) printf "%d", n }'

diagnose:
  - name: it_has_asked_and_waits
    recheck: true
    type: command
    when: has(service.unit)
    argv: [ss, --tcp, --numeric, --cgroup, --info, --oneline, --no-header, state, established, dport, "!=", ":4222"]
    expect: result.stdout.matches('(?m)/' + service.unit + ' .* lastsnd:[0-9]{4,} lastrcv:[0-9]{4,} ')
    reason: One that works on its jobs hears from others all the time.
  - name: it_does_not_read_what_its_broker_sends
    type: command
    when: has(service.unit)
    argv: [ss, --tcp, --numeric, --cgroup, --no-header, state, established, dport, "=", ":4222"]
    expect: result.stdout.matches('(?m)^[1-9][0-9]* .*/' + service.unit + '( |$)')
  - name: it_is_not_at_work
    type: command
    when: has(service.unit)
    argv: [ps, -e, -L, -o, "stat=,unit:200="]
    expect: >-
      result.stdout.matches('(?m)^S[^ ]* +' + service.unit + ' *$') &&
      !result.stdout.matches('(?m)^[^S][^ ]* +' + service.unit + ' *$')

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
    reason: Configure `unit` of this service.
  - name: a_check_will_tell_whether_it_helped
    type: condition
    condition: "incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))"
    fail_action: escalate
  - name: its_process
    type: systemd_unit
    unit: ${service.unit}
    expect: result.active_state == 'active' && result.main_pid > 0
    timeout_seconds: 10
    fail_action: escalate
  - name: nobody_has_told_it_to_wait
    type: command
    argv: [journalctl, --unit, "${service.unit}", --lines=20, --reverse, --since=-1d, --output=cat, --quiet, --no-pager]
    expect: >-
      !result.stdout.matches('(?i)(^|[^a-z])(paus(e|ed|ing)|suspended|on hold|held (back|by)|drain(ed|ing)|maintenance)([^a-z]|$)')
    timeout_seconds: 10
    fail_action: escalate
    reason: One that is started anew knows nothing of it, and goes on with what somebody holds back.
  - name: its_connections
    type: command
    argv: [ss, --tcp, --numeric, --cgroup, --info, --oneline, --no-header, state, established]
    timeout_seconds: 5
    fail_action: escalate
  - name: whom_it_waits_for
    type: command
    argv: [awk, "${params.awaited}", "${service.unit}", "1000"]
    stdin: ${checks.its_connections.stdout}
    expect: result.stdout != ''
    timeout_seconds: 5
    fail_action: escalate
    reason: It waits for a database, which may be at a long query, for nobody, or for one of several.
  - name: what_its_broker_sent
    type: command
    argv: [ss, --tcp, --numeric, --cgroup, --info, --oneline, --no-header, state, established, state, close-wait]
    timeout_seconds: 5
    fail_action: escalate
  - name: what_it_has_read
    type: command
    argv: [awk, "${params.taken}", "${service.unit}"]
    stdin: ${checks.what_its_broker_sent.stdout}
    expect: result.stdout != ''
    timeout_seconds: 5
    fail_action: escalate
    reason: One that still reads what its broker sends has other threads, which are at work.
  - name: what_it_had_computed
    type: command
    argv: [ps, -e, --sort=pid, -o, "pid=,cputimes=,unit:200="]
    timeout_seconds: 5
    fail_action: escalate
  - name: how_long_it_had
    type: command
    argv: [awk, "${params.computed}", "${service.unit}"]
    stdin: ${checks.what_it_had_computed.stdout}
    expect: result.stdout != ''
    timeout_seconds: 5
    fail_action: escalate
  - name: sockets_on_this_host
    type: command
    argv: [ss, --unix, --processes, --numeric, --no-header, state, established]
    timeout_seconds: 5
    fail_action: escalate
  - name: it_asks_nobody_through_a_socket
    type: command
    argv:
      - awk
      - >-
        BEGIN { n = split(ARGV[1], line, "\n"); for (i = 1; i <= n; i++) { split(line[i], f, " "); if (f[3] == ARGV[2]) its[f[1]] } ARGC = 1 }
        $4 != "*" { at[$5] = $4 }
        { rest = $0; while (match(rest, /pid=[0-9]+/)) { if (substr(rest, RSTART + 4, RLENGTH - 4) in its) asked[$7]; rest = substr(rest, RSTART + RLENGTH) } }
        END { for (s in asked) if (s in at && at[s] !~ /^(\/var)?\/(run\/(systemd|dbus|nscd)|lib\/sss)\//) { print at[s]; exit } }
      - ${checks.what_it_had_computed.stdout}
      - ${service.unit}
    stdin: ${checks.sockets_on_this_host.stdout}
    expect: result.stdout == ''
    timeout_seconds: 5
    fail_action: escalate
    reason: A database of this host, which may be at a long query for it, is asked that way, or Docker.
  - name: watch_it
    type: command
    argv: [sleep, "${params.longest_wait}"]
    timeout: 31m
    reason: One that only asks for much gets its answer, and comes back for the next job.
  - name: its_connections_now
    type: command
    argv: [ss, --tcp, --numeric, --cgroup, --info, --oneline, --no-header, state, established]
    timeout_seconds: 5
    fail_action: escalate
  - name: it_still_waits_for_the_same_answer
    type: command
    argv: [awk, "${params.awaited}", "${service.unit}", "${string(int(params.longest_wait) * 1000)}"]
    stdin: ${checks.its_connections_now.stdout}
    expect: result.stdout == checks.whom_it_waits_for.stdout
    timeout_seconds: 5
    reason: It got on meanwhile, so it is slow and not stuck.
  - name: what_its_broker_sent_meanwhile
    type: command
    argv: [ss, --tcp, --numeric, --cgroup, --info, --oneline, --no-header, state, established, state, close-wait]
    timeout_seconds: 5
    fail_action: escalate
  - name: it_has_read_nothing
    type: command
    argv: [awk, "${params.taken}", "${service.unit}"]
    stdin: ${checks.what_its_broker_sent_meanwhile.stdout}
    expect: result.stdout != '' && int(result.stdout) - int(checks.what_it_has_read.stdout) in [0, -1]
    timeout_seconds: 5
    reason: It got on meanwhile.
  - name: what_it_has_computed
    type: command
    argv: [ps, -e, --sort=pid, -o, "pid=,cputimes=,unit:200="]
    timeout_seconds: 5
    fail_action: escalate
  - name: it_computed_nothing
    type: command
    argv: [awk, "${params.computed}", "${service.unit}"]
    stdin: ${checks.what_it_has_computed.stdout}
    expect: result.stdout != '' && int(result.stdout) - int(checks.how_long_it_had.stdout) in [0, 1]
    timeout_seconds: 5
    fail_action: escalate
    reason: It, or a program that it started, is at work on a long job, and would have to begin it anew.
  - name: whom_to_ask
    type: command
    argv: [expr, "${checks.whom_it_waits_for.stdout}", ":", '.* \([^ ]*\)$']
    timeout_seconds: 5
    fail_action: escalate
  - name: the_other_takes_new_connections
    type: command
    argv: [curl, --silent, --max-time, "1", --output, /dev/null, --write-out, "%{time_connect}", "telnet://${checks.whom_to_ask.stdout.trim()}"]
    expect_exit: [0, 28, 56]
    expect: result.stdout.matches('[1-9]')
    timeout_seconds: 5
    fail_action: escalate
    reason: While it is away, the worker would wait for it again.
  - name: it_fails_still
    type: metric_check
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value > 0.0
    max_age: 10m
  - name: a_restart_loses_nothing
    type: systemd_unit
    unit: ${service.unit}
    operation: may_restart
    timeout_seconds: 15
    fail_action: escalate
    reason: What it holds in a deleted file would be gone, a copy of its files torn, or it waits for the lock of another.

steps:
  - name: restart_it
    type: systemd_unit
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 100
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
    retries: 60
    retry_delay: 5s

no_rollback_reason: Whoever asked it has given up long ago, and JetStream hands what was not acknowledged out again.
