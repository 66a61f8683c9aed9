metadata:
  name: log_shipper_reads_old_file
  version: "1.3.0"
  description: >
    A log shipper, forwarder or tailer reads on in a log that was turned: since logrotate renamed or deleted
    the file nothing more is shipped, "no log line was shipped for 300 seconds", the collector gets nothing
    new, and the shipper is alive without an error. Makes sure that it has read the old file to its end and
    that a new one of that name is written, and restarts the shipper, which then opens the new one.
  tags: [logs, shipper, forwarder, logrotate, rotation]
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
      - "\\b(no|nothing|not|none|never)\\b.*\\b(shipped|forwarded|collected|ingested)\\b"
      - "\\b(no|nothing)\\b.*\\b(logs?|lines?|messages?|events?|entries)\\b.*\\b(arriv(es?|ed|ing)|received|came in)\\b"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man8/logrotate.8.html
    - https://man7.org/linux/man-pages/man5/proc_pid_fdinfo.5.html

parameters:
  is_shipper:
    type: boolean
    description: Whether the service ships logs, and may be restarted for it. What a syslog daemon has in its queue
      could be lost.
    from: >-
      (service.?name.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)(ship|forward|relay|(^|[^a-z])log-?(agent|export|tail|push|stream)|fluent|filebeat|promtail|vector|logstash)') &&
      !(service.?name.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)syslog')
    default: false

diagnose:
  - name: it_ships_logs
    type: condition
    condition: params.is_shipper && has(service.unit)
    reason: Another might lose what it is at.
  - name: a_turned_log_is_read
    measures: true
    type: command
    when: has(service.unit)
    argv: [find, /proc, -mindepth, "3", -maxdepth, "3", -path, "/proc/[0-9]*/fd/*", "!", -perm, "-200", "(",
      -lname, "/*log*.[0-9]", -o, -lname, "/*log*.[0-9][0-9]", -o, -lname, "/*log*[.-]20[0-9][0-9]*[0-9]", -o,
      -lname, "/*log*.old", -o, -lname, "/*log* (deleted)", ")", -execdir, grep, -qsF, -e, "/${service.unit}", ../cgroup, ";", -printf, "%l\\n"]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    timeout: 3500ms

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
  - name: who_reads
    type: command
    argv: [find, /proc, -mindepth, "3", -maxdepth, "3", -path, "/proc/[0-9]*/fd/*", "!", -perm, "-200", "(",
      -lname, "/*log*.[0-9]", -o, -lname, "/*log*.[0-9][0-9]", -o, -lname, "/*log*[.-]20[0-9][0-9]*[0-9]", -o,
      -lname, "/*log*.old", -o, -lname, "/*log* (deleted)", ")", -execdir, grep, -qsF, -e, "/${service.unit}", ../cgroup, ";", -printf, "%h\\n"]
    expect_exit: [0, 1]
    timeout_seconds: 10
    fail_action: escalate
  - name: the_reader
    type: command
    argv: [awk, -F, /, '!($3 in seen) { seen[$3]; pid = $3; n++ } END { if (n == 1) printf "%s", pid }']
    stdin: ${checks.who_reads.stdout}
    expect: result.stdout.matches('^[0-9]+$')
    timeout_seconds: 5
    fail_action: escalate
    reason: It is the main process, or a part of a pipeline. Of several it is not known how far each has come.
  - name: files_that_it_reads
    type: command
    argv: [find, "/proc/${checks.the_reader.stdout}/fd", "!", -perm, "-200", -lname, "/*", -printf, "%f %l\\n"]
    timeout_seconds: 5
    fail_action: escalate
  - name: how_large_they_are
    type: command
    argv: [find, -L, "/proc/${checks.the_reader.stdout}/fd", -mindepth, "1", -maxdepth, "1", -type, f, -printf, "%f %s\\n"]
    timeout_seconds: 5
    fail_action: escalate
  - name: it_read_the_old_one_and_not_the_new_one
    type: command
    argv:
      - awk
      - >-
        BEGIN { n = split(ARGV[2], line, "\n"); for (i = 1; i <= n; i++) { split(line[i], word, " "); size[word[1]] = word[2] }
        n = split(ARGV[1], line, "\n"); for (i = 1; i <= n; i++) { fd[i] = line[i]; sub(/ .*/, "", fd[i]); path[i] = substr(line[i], length(fd[i]) + 2); open[path[i]] }
        for (i = 1; i <= n; i++) { now = path[i]; sub(/ [(]deleted[)]$/, "", now); sub(/([.][0-9][0-9]?|[.-]20[0-9][0-9]-?[01][0-9]-?[0-3][0-9]|[.]old)$/, "", now);
        if (now == path[i] || now !~ /log/ || now in open || (getline first < now) <= 0) continue;
        at = -1; while ((getline info < ("/proc/" ARGV[3] "/fdinfo/" fd[i])) > 0) if (info ~ /^pos:/) { sub(/^pos:[ \t]*/, "", info); at = info }
        print (at + 0 >= size[fd[i]] + 0 ? "has read " : "still reads ") path[i] } }
      - ${checks.files_that_it_reads.stdout}
      - ${checks.how_large_they_are.stdout}
      - ${checks.the_reader.stdout}
    expect: result.stdout.startsWith('has read ') && !result.stdout.contains('still reads ')
    timeout_seconds: 5
    fail_action: escalate
    reason: It follows its logs, or has to read the old one to its end first.
  - name: its_connections
    type: command
    argv: [ss, --tcp, --numeric, --cgroup, --no-header, state, connected]
    expect: "!result.stdout.matches('(?m)^[A-Z0-9-]+ +[0-9]+ +[1-9][0-9]* .*/' + service.unit + '( |/|$)')"
    timeout_seconds: 5
    fail_action: escalate
    reason: What it has read and could not send yet might be lost.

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
    retry_delay: 2s

no_rollback_reason: A shipper that read a file which nobody writes has nothing to go back to.
