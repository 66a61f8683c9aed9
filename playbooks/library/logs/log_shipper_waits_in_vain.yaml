metadata:
  name: log_shipper_waits_in_vain
  version: "1.2.0"
  description: >
    A log shipper, forwarder or relay is alive and ships nothing any more: "log shipper is 48000 bytes
    behind", its lag or backlog grows, the newest line that was shipped is minutes old, and no error is
    logged. It waits for an answer on a connection that the collector has forgotten, or tries again and
    again to send on one that is broken. Makes sure that
    the collector takes new connections, restarts the shipper, which goes on where it was, and waits
    until the check that told of it is content.
  tags: [logs, shipper, forwarder, lag, hang, connection]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the collector is down
    - the disk of the logs is full
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
    logs:
      - "\\b(ship(per|ping)?|forward(er|ing)?|relay|export(er|ing)?|log ?agent|collector)\\b.*\\b(behind|lag(s|ging)?|backlog|stuck|stalled|stale|old|late|delayed|not (sent|shipped|forwarded))\\b"
      - "\\b(behind|lag|backlog|stuck|stalled|not (sent|shipped|forwarded))\\b.*\\b(ship(per|ping)?|forward(er|ing)?|relay|logs?)\\b"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man8/ss.8.html
    - https://man7.org/linux/man-pages/man5/proc_pid_io.5.html

parameters:
  is_shipper:
    type: boolean
    description: Whether the service ships logs or the like, and goes on after a restart where it was. A syslog daemon
      has its queue in memory, and would lose most of it.
    from: >-
      (service.?name.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)(ship|forward|relay|(^|[^a-z])log-?(agent|export|tail|push|stream)|fluent|filebeat|promtail|vector|logstash)') &&
      !(service.?name.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)syslog')
    default: false
  members:
    type: text
    description: An awk program that prints the processes of a unit.
    default: 'BEGIN { n = split(ARGV[1], line, "\n"); for (i = 1; i <= n; i++) { split(line[i], word, " "); if (word[2] == ARGV[2]) print word[1] } }'
  progress:
    type: text
    description: An awk program that prints how much each of some processes has computed, read and written.
    default: >-
      BEGIN { n = split(ARGV[1], pid, /[ \n]+/); for (i = 1; i <= n; i++) { if (pid[i] == "") continue; at = "/proc/" pid[i];
      if ((getline line < (at "/stat")) > 0) { sub(/.*[)] /, "", line); split(line, word, " "); print pid[i], "ticks", word[12] + word[13] }
      while ((getline line < (at "/io")) > 0) if (line ~ /char|_bytes/) print pid[i], line } }

diagnose:
  - name: it_ships_logs
    type: condition
    condition: params.is_shipper && has(service.unit)
    reason: Another might lose what it is at.
  - name: it_is_not_at_work
    type: command
    when: has(service.unit)
    argv: [ps, -e, -L, -o, "stat=,unit:80="]
    expect: >-
      result.stdout.matches('(?m)^S[^ ]* +' + service.unit + ' *$') &&
      !result.stdout.matches('(?m)^[^S][^ ]* +' + service.unit + ' *$')
  - name: it_has_a_connection
    type: command
    when: has(service.unit)
    argv: [ss, --tcp, --numeric, --cgroup, --no-header, state, established, state, close-wait, state, syn-sent]
    expect: >-
      result.stdout.matches('(?m)^(ESTAB +0|CLOSE-WAIT) .*/' + service.unit + '( |/|$)') ? true :
      result.stdout.matches('(?m)/' + service.unit + '( |/|$)') ? false : null
    reason: Whether one without any has lost it and not noticed is found out before the run.
  - name: it_reads_no_turned_log
    type: command
    when: has(service.unit)
    argv: [find, /proc, -mindepth, "3", -maxdepth, "3", -path, "/proc/[0-9]*/fd/*", "!", -perm, "-200", "(",
      -lname, "/*log*.[0-9]", -o, -lname, "/*log*.[0-9][0-9]", -o, -lname, "/*log*[.-]20[0-9][0-9]*[0-9]", -o,
      -lname, "/*log*.old", -o, -lname, "/*log* (deleted)", ")", -execdir, grep, -qsF, -e, "/${service.unit}", ../cgroup, ";", -printf, "%l\\n"]
    expect_exit: [0, 1]
    expect: "result.stdout != '' ? false : null"
    timeout: 3500ms
    reason: One that follows a file which nobody writes any more has nothing to ship; its connection is well.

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
  - name: it_ships_logs_and_has_a_unit
    type: condition
    condition: params.is_shipper && has(service.unit)
    fail_action: escalate
    reason: Another might lose what it is at.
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
  - name: all_its_processes
    type: command
    argv: [ps, -e, -o, "pid=,unit:80="]
    timeout_seconds: 5
    fail_action: escalate
  - name: who_they_are
    type: command
    argv: [awk, "${params.members}", "${checks.all_its_processes.stdout}", "${service.unit}"]
    expect: result.stdout.trim() != ''
    timeout_seconds: 5
    fail_action: escalate
  - name: what_they_had_done
    type: command
    argv: [awk, "${params.progress}", "${checks.who_they_are.stdout}"]
    timeout_seconds: 5
    fail_action: escalate
  - name: its_connections
    type: command
    argv: [ss, --tcp, --numeric, --processes, --no-header, state, established, state, close-wait]
    timeout_seconds: 5
    fail_action: escalate
  - name: its_collector
    type: command
    argv:
      - awk
      - >-
        BEGIN { n = split(ARGV[1], line, "\n"); for (i = 1; i <= n; i++) if (index(line[i], "pid=" ARGV[2] ",")) {
        split(line[i], word, " "); if (!(word[5] in seen)) { seen[word[5]]; k++; at = word[5] } }
        if (k) printf "%s", k == 1 ? at : "several" }
      - ${checks.its_connections.stdout}
      - ${string(checks.its_process.main_pid)}
    expect: result.stdout.matches('^(([0-9.]+|\\[[0-9a-f:.]+\\]):[0-9]+)?$')
    timeout_seconds: 5
    fail_action: escalate
    reason: With more than one nothing tells which of them it waits for.
  # The kernel lists a connection no more that was reset; who has not noticed still holds its socket.
  - name: its_sockets
    type: command
    when: checks.its_collector.stdout == ''
    argv: [find, "/proc/${string(checks.its_process.main_pid)}/fd", -lname, "socket:*", -printf, "%l\n"]
    timeout_seconds: 5
    fail_action: escalate
  - name: one_of_them_leads_nowhere
    type: command
    when: checks.its_collector.stdout == ''
    argv:
      - awk
      - >-
        BEGIN { at = "/proc/" ARGV[2] "/net/"; n = split("tcp tcp6 udp udp6 unix netlink packet raw raw6", kind, " ");
        for (i = 1; i <= n; i++) while ((getline line < (at kind[i])) > 0) { k = split(line, word, " "); for (j = 1; j <= k; j++) known[word[j]] }
        n = split(ARGV[1], held, /[^0-9]+/); for (i = 1; i <= n; i++) if (held[i] != "" && !(held[i] in known)) print held[i] }
      - ${checks.its_sockets.stdout}
      - ${string(checks.its_process.main_pid)}
    expect: result.stdout.trim() != ''
    timeout_seconds: 5
    fail_action: escalate
    reason: Without a connection that it lost it waits for something else.
  - name: how_it_was_started
    type: command
    when: checks.its_collector.stdout == ''
    argv: [ps, eww, -o, args=, "${string(checks.its_process.main_pid)}"]
    timeout_seconds: 5
    fail_action: escalate
  - name: collector_that_it_names
    type: command
    when: checks.its_collector.stdout == ''
    argv:
      - awk
      - >-
        BEGIN { text = ARGV[1]; n = split(text, word, /[ \n]+/); for (i = 2; i <= n; i++) { sub(/^[^\/=]*=/, "", word[i]);
        if (word[i] ~ /^\/.*[.](py|rb|pl|js|sh|conf|cfg|ini|yml|yaml|toml|json)$/ && !(word[i] in read)) { read[word[i]];
        while (size < 100000 && (getline line < word[i]) > 0) { size += length(line) + 1; if (line !~ /^[ \t]*[#;]/) text = text "\n" line } } }
        while (match(text, /([0-9]+[.][0-9]+[.][0-9]+[.][0-9]+|localhost|[A-Za-z][A-Za-z0-9-]*([.][A-Za-z0-9-]+)+)(["\047, :=\t\n]|[Pp]ort|PORT)+[0-9]+/)) {
        found = substr(text, RSTART, RLENGTH); text = substr(text, RSTART + RLENGTH); host = found; sub(/["\047, :=\t\n].*/, "", host); sub(/.*[^0-9]/, "", found);
        if (host != "0.0.0.0" && !((host ":" found) in seen)) { seen[host ":" found]; k++; at = host ":" found } } if (k == 1) printf "%s", at }
      - ${checks.how_it_was_started.stdout}
    expect: result.stdout.matches('^[A-Za-z0-9.-]+:[0-9]+$')
    timeout_seconds: 5
    fail_action: escalate
    reason: Unless it is known where it ships to, nothing tells whether the collector is back.
  - name: its_collector_takes_new_connections
    type: command
    argv: [curl, --silent, --max-time, "0.6", --output, /dev/null, --write-out, "%{time_connect}", "telnet://${checks.its_collector.stdout != '' ? checks.its_collector.stdout : checks.collector_that_it_names.stdout}"]
    expect_exit: [0, 28, 56]
    expect: result.stdout.matches('[1-9]')
    timeout_seconds: 5
    fail_action: escalate
    reason: While the collector is away, a restart changes nothing.
  - name: who_listens
    type: command
    argv: [ss, --listening, --tcp, --numeric, --no-header]
    timeout_seconds: 5
    fail_action: escalate
  # The kernel takes connections for a collector that hangs as well. One on this host lets them wait then; of one
  # elsewhere only what was sent and not received tells that the old connection is dead.
  - name: it_is_not_the_collector_that_hangs
    type: command
    argv:
      - awk
      - >-
        BEGIN { port = ARGV[4]; sub(/.*:/, ":", port); n = split(ARGV[1], line, "\n"); for (i = 1; i <= n; i++) { split(line[i], word, " ");
        if (substr(word[4], length(word[4]) - length(port) + 1) == port) { here = 1; if (word[2] > 0) waits = 1 } }
        if (here) { print waits ? "hangs" : "takes them"; exit }
        n = split(ARGV[2], line, "\n"); for (i = 1; i <= n; i++) if (index(line[i], "pid=" ARGV[3] ",")) { split(line[i], word, " ");
        if (word[1] == "CLOSE-WAIT" || word[3] > 0) { print "lost"; exit } has = 1 } print has ? "silent" : "lost" }
      - ${checks.who_listens.stdout}
      - ${checks.its_connections.stdout}
      - ${string(checks.its_process.main_pid)}
      - "${checks.its_collector.stdout != '' ? checks.its_collector.stdout : checks.collector_that_it_names.stdout}"
    expect: result.stdout.matches('^(takes them|lost)')
    timeout_seconds: 5
    fail_action: escalate
    reason: A restart would wait for the same collector.
  - name: give_it_time
    type: wait
    duration: 500ms
  - name: what_they_have_done_since
    type: command
    argv: [awk, "${params.progress}", "${checks.who_they_are.stdout}"]
    expect: result.stdout.contains('rchar')
    timeout_seconds: 5
    fail_action: escalate
  - name: it_only_waits_or_says_that_it_cannot_send
    type: condition
    condition: >-
      checks.what_they_have_done_since.stdout == checks.what_they_had_done.stdout || checks.its_collector.stdout == '' &&
      incident.events.exists(e, e.message.matches('(?i)(broken pipe|connection (was |has been )?(reset|lost|closed|aborted)|(not|no longer) connected|bad file descriptor|use of closed|closed (socket|connection))'))
    fail_action: escalate
    reason: What computes, reads or writes now and then gets on, unless it has lost its connection and says so.
  # One that tries again and again does so with the connection that is gone, or connects anew by itself.
  - name: it_has_time_to_connect_anew
    type: wait
    when: checks.what_they_have_done_since.stdout != checks.what_they_had_done.stdout
    duration: 4s
  - name: none_of_them_has_connected_anew
    type: command
    when: checks.what_they_have_done_since.stdout != checks.what_they_had_done.stdout
    argv: [ss, --tcp, --numeric, --cgroup, --no-header, state, established, state, syn-sent]
    expect: "!result.stdout.matches('(?m)/' + service.unit + '( |/|$)')"
    timeout_seconds: 5
    fail_action: escalate
    reason: It ships again, or is about to.

steps:
  - name: restart_it
    type: systemd_unit
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 100
    fail_action: escalate
  - name: it_catches_up
    type: metric_check
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 20
    retry_delay: 250ms
    fail_action: warn
    reason: Most do so at once; one that is far behind is waited for below.

verification:
  - name: the_check_is_content
    type: metric_check
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 60
    retry_delay: 2s
  - name: its_unit_is_active
    type: systemd_unit
    unit: ${service.unit}
    expect_state: active

no_rollback_reason: A shipper that waited in vain has nothing to go back to.
