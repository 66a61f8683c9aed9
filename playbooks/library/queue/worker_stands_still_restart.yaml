metadata:
  name: worker_stands_still_restart
  version: "1.0.0"
  description: >
    A worker or consumer is stuck and works nothing off, though its process is alive and logs no error: messages, jobs or
    files pile up in its queue, spool or backlog, and the check of the queue fails. It computes, reads and writes nothing
    and waits for no other service. Watches it for half a minute, and restarts its unit.
  tags: [worker, consumer, stuck, queue, spool, backlog]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - jobs fail again and again
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
    logs:
      - "\\b(jobs?|files?|orders?|messages?|mails?|tasks?|items?|entries|events?|documents?) (are |is )?(wait|pend|queue|ready|unprocessed|not (worked|processed))"
      - "(spool|queue|backlog|inbox)\\b.*(critical|warning|full|long|grow|wait|pending|messages|too (many|old))"
      - "(no (progress|heartbeat)|stuck|stalled)"
  max_route: execute
  scope: service
  max_duration: 10m
  references:
    - https://man7.org/linux/man-pages/man5/proc_pid_io.5.html

parameters:
  since:
    type: text
    description: When the incident began.
    from: incident.opened_at
    default: "2000-01-01T00:00:00Z"
    pattern: "[0-9T:.-]{19,}Z"
  keeps_data:
    type: text
    description: A regular expression over units that are idle when nobody asks them, and keep what others have left there.
    default: >-
      (?i)^(postgres|pgb|pgpool|mysql|mariadb|percona|mongo|redis|valkey|keydb|memcached|elastic|opensearch|cassandra|etcd|kafka|zookeeper|rabbitmq|nats|mosquitto|beanstalk|activemq|containerd|docker|kube|hale|ssh|systemd-|dbus|cron|rsyslog|syslog|postfix|exim|nginx|haproxy|apache|httpd)
  progress:
    type: text
    description: An awk program over the processes of a control group that prints for each the tenths of a second that it has computed,
      and how much it has read and written.
    default: >-
      { if ((getline line < ("/proc/" $1 "/stat")) > 0) { sub(/.*[)] /, "", line); split(line, word, " "); print $1, int((word[12] + word[13] + word[14] + word[15]) / 10) }
      while ((getline line < ("/proc/" $1 "/io")) > 0) if (line ~ /char/) print $1, line }
  traffic:
    type: text
    description: An awk program that prints the connections of a unit; of those to a broker, how many kilobytes it has sent there.
    default: >-
      BEGIN { unit = ARGV[1]; ARGC = 1 } index($0 " ", "/" unit " ") { sent = match($0, /bytes_sent:[0-9]+/) ? substr($0, RSTART + 11, RLENGTH - 11) : 0;
      print ($5 ~ /:(567[12]|4222|1883|6379|11300|61613)$/ ? "broker " int(sent / 1000) : "other"), $4, $5 }

diagnose:
  # The playbooks that know what it waits for have their turn first.
  - name: nothing_else_has_ended_it
    type: command
    recheck: true
    argv: [find, /proc/self/, -maxdepth, "0", -newermt, "${params.since} + 8 seconds"]
    expect: result.stdout != ''
  - name: all_of_it_sleeps
    type: command
    argv: [ps, -e, -L, -o, "stat=,wchan:32=,unit:80="]
    expect: >-
      has(service.unit) && !service.unit.matches(params.keeps_data) &&
      incident.events.exists(e, e.message.matches('(?i)^check [a-z0-9_.-]+ fails: .*(queue|spool|backlog|wait|pending|unprocessed|stuck|stalled|progress|heartbeat)')) &&
      result.stdout.matches('(?m)^S[^ ]* +([^ ]*nanosleep|[^ ]*pause|[^ ]*sigsuspend|[^ ]*pipe_[a-z]+|wait_for_partner|fifo_open)[^ ]* +' + service.unit + ' *$') &&
      !result.stdout.matches('(?m)^[^S][^ ]* +[^ ]+ +' + service.unit + ' *$')
    reason: One that waits for work listens for it.
  - name: it_waits_for_no_other_service
    type: command
    when: has(service.unit)
    argv: [ss, --tcp, --numeric, --cgroup, --no-header, state, established, state, syn-sent,
      "not ( dport = :5671 or dport = :5672 or dport = :4222 or dport = :1883 or dport = :6379 or dport = :11300 or dport = :61613 )"]
    expect: "result.stdout.matches('(?m)/' + service.unit + '( |$)') ? false : null"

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
  - name: its_unit_is_known
    type: condition
    condition: has(service.unit)
    fail_action: escalate
    reason: Configure `unit` of this service.
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: it_runs
    type: systemd_unit
    unit: ${service.unit}
    expect: result.active_state == 'active' && result.main_pid > 0
    fail_action: escalate
  - name: its_own_check_tells_of_it
    type: condition
    condition: "!service.unit.matches(params.keeps_data) && incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))"
    fail_action: escalate
  - name: it_is_no_job
    type: command
    argv: [systemctl, show, "--property=SubState,TriggeredBy,Transient", --, "${service.unit}"]
    expect: result.stdout.contains('SubState=running') && !result.stdout.matches('[.]timer|Transient=yes')
    timeout_seconds: 5
    fail_action: escalate
  - name: it_has_not_said_why_it_waits
    type: command
    argv: [find, "${service.?log_path.orValue('/')}", /, -maxdepth, "0", -type, f, -exec, tail, --lines=10, "{}", ";",
      -o, -path, /, -exec, journalctl, --unit, "${service.unit}", --lines=10, --since=-1d, --output=cat, --quiet, --no-pager, ";", -quit]
    expect_exit: [0, 1]
    expect: >-
      !result.stdout.matches('(?i)(^|[^a-z])(paus(e|ed|ing)|suspended|on hold|held (back|by)|drain(ed|ing)|maintenance|rate.?limit[a-z]*|429|back(ing)?.?off|retry(ing)?|sleeping|waiting|until|takes|refused|unreachable)([^a-z]|$)')
    timeout_seconds: 10
    fail_action: escalate
    reason: One that is started anew knows nothing of it, and goes on with what it was to hold back.
  - name: what_it_had_done
    type: command
    argv: [find, /sys/fs/cgroup, -maxdepth, "5", "!", -path, "*/user.slice/*", -path, "*/${service.unit}/cgroup.procs", -exec, awk, "${params.progress}", "{}", ";", -quit]
    expect_exit: [0, 1]
    expect: result.stdout.contains('rchar')
    timeout_seconds: 10
    fail_action: escalate
  - name: connections_before
    type: command
    argv: [ss, --tcp, --numeric, --cgroup, --info, --oneline, --no-header, state, established, state, syn-sent]
    timeout_seconds: 10
    fail_action: escalate
  - name: what_it_had_sent
    type: command
    argv: [awk, "${params.traffic}", "${service.unit}"]
    stdin: ${checks.connections_before.stdout}
    expect: "checks.connections_before.?dropped_bytes.orValue(0) == 0 && !result.stdout.contains('other')"
    timeout_seconds: 5
    fail_action: escalate
    reason: Whom it asks may be at work for it, and whom it serves would be cut off.
  - name: watch_it
    type: wait
    duration: 30s
  - name: it_did_nothing
    type: command
    argv: [find, /sys/fs/cgroup, -maxdepth, "5", "!", -path, "*/user.slice/*", -path, "*/${service.unit}/cgroup.procs", -exec, awk, "${params.progress}", "{}", ";", -quit]
    expect_exit: [0, 1]
    expect: result.stdout == checks.what_it_had_done.stdout
    timeout_seconds: 10
    fail_action: escalate
    reason: One that does something now and then is only slow, and would lose what it is at.
  - name: connections_since
    type: command
    argv: [ss, --tcp, --numeric, --cgroup, --info, --oneline, --no-header, state, established, state, syn-sent]
    timeout_seconds: 10
    fail_action: escalate
  - name: it_sent_nothing
    type: command
    argv: [awk, "${params.traffic}", "${service.unit}"]
    stdin: ${checks.connections_since.stdout}
    expect: result.stdout == checks.what_it_had_sent.stdout
    timeout_seconds: 5
    fail_action: escalate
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
    expect: result.blocked_on == []
    timeout_seconds: 15
    fail_action: escalate
    reason: What it holds in a deleted file would be gone, a copy of its files torn, or it waits for the lock of another.

steps:
  - name: restart_the_unit
    type: systemd_unit
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout: 3m
    fail_action: escalate

verification:
  - name: it_stays_active
    type: systemd_unit
    unit: ${service.unit}
    expect_state: active
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: the_check_is_content
    type: metric_check
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 60
    retry_delay: 2s

no_rollback_reason: A worker that did nothing has nothing to go back to.
