metadata:
  name: rsyslog_forwarding_resume
  version: "1.2.0"
  description: >
    rsyslog forwards nothing to the log server any more, though that is back: "cannot connect to
    10.0.0.9:514: Connection refused", "action omfwd suspended", a line that was logged did not arrive.
    It suspended the forwarding while the server was away, and tries again only after a longer and
    longer time. Makes sure that the server takes connections, and restarts rsyslog, which tries at once.
  tags: [logs, rsyslog, syslog, forwarding, omfwd, suspended]
  impact: routine
  idempotent: true
  proof: proven
  services: [rsyslog]
  not_when:
    - the disk of the logs is full
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
    logs:
      - "cannot connect to .*"
      - "omfwd.* suspended"
      - "(did not|didn't|does not) arrive"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.rsyslog.com/doc/configuration/actions.html

# It tells of itself in the journal, or else in the file to which it writes everybody's lines.
diagnose:
  - name: it_suspended_its_forwarding
    type: command
    when: has(service.unit)
    argv: [find, /, /var/log/syslog, /var/log/messages, -maxdepth, "0",
      -path, /, -exec, journalctl, --unit, "${service.unit}", --lines=1, --since=-1d, "--grep= (suspended|resumed) .module .builtin:omfwd", --output=cat, --quiet, --no-pager, ";", -quit,
      -o, -type, f, -exec, awk, "/ rsyslogd[^ ]*: .* (suspended|resumed) .module .builtin:omfwd/ { last = $0 } END { print last }", "{}", ";"]
    expect_exit: [0, 1]
    expect: result.stdout.contains(' suspended ')
    timeout: 3500ms
  - name: the_index_of_its_queue_is_whole
    type: command
    argv: [find, /var/spool/rsyslog, /var/lib/rsyslog, -maxdepth, "1", -type, f, -name, "*.qi", -exec, awk, '/^>End$/ { n++ } END { if (n < 3) print ARGV[1] }', "{}", ";"]
    expect_exit: [0, 1]
    expect: "result.stdout != '' ? false : null"
    timeout: 3500ms
    reason: With a torn one it forwards nothing, however often it is started.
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
  - name: a_check_will_tell_whether_it_helped
    type: condition
    condition: "has(service.unit) && incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))"
    fail_action: escalate
  - name: whom_it_did_not_reach
    type: command
    argv: [find, /, /var/log/syslog, /var/log/messages, -maxdepth, "0",
      -path, /, -exec, journalctl, --unit, "${service.unit}", --lines=1, --since=-1d, "--grep=(cannot connect to|remote server at) [a-z0-9.-]+:[0-9]+", --output=cat, --quiet, --no-pager, ";", -quit,
      -o, -type, f, -exec, awk, "/ rsyslogd[^ ]*: .*(cannot connect to|remote server at) [a-z0-9.-]+:[0-9]+/ { last = $0 } END { print last }", "{}", ";"]
    expect_exit: [0, 1]
    timeout_seconds: 10
    fail_action: escalate
  - name: its_server
    type: command
    argv: [expr, "${checks.whom_it_did_not_reach.stdout.trim()}", ":", '.* [at][to] \([A-Za-z0-9][A-Za-z0-9.-]*:[0-9][0-9]*\)[: ]']
    timeout_seconds: 5
    fail_action: escalate
  # Anybody can write a line in its name.
  - name: its_host
    type: command
    argv: [expr, "${checks.its_server.stdout.trim()}", ":", '\(.*\):']
    timeout_seconds: 5
    fail_action: escalate
  - name: it_is_told_to_forward_there
    type: command
    argv: [grep, -rqsE, "^[^#]*(@|[Tt]arget *= *\")${checks.its_host.stdout.trim()}([^A-Za-z0-9.-]|$)", /etc/rsyslog.conf, /etc/rsyslog.d]
    timeout_seconds: 5
    fail_action: escalate
  - name: its_server_is_back
    type: command
    argv: [curl, --silent, --max-time, "0.6", --output, /dev/null, --write-out, "%{time_connect}", "telnet://${checks.its_server.stdout.trim()}"]
    expect_exit: [0, 28, 56]
    expect: result.stdout.matches('[1-9]')
    timeout_seconds: 5
    retries: 5
    retry_delay: 1s
    fail_action: escalate
    reason: While the server is away, a restart changes nothing.
  - name: how_it_keeps_what_waits
    type: command
    argv: [grep, -rihE, '^[^#]*(resumeRetryCount|queue[.]?saveOnShutdown)', /etc/rsyslog.conf, /etc/rsyslog.d]
    expect_exit: [0, 1]
    expect: "!result.stdout.matches('(?i)resumeRetryCount[\"= ]*(-|0*[1-9])') || result.stdout.matches('(?i)saveOnShutdown[\"= ]*on')"
    timeout_seconds: 5
    fail_action: escalate
    reason: What waits in memory would be lost, unless it is told to save that as it ends. Without retries nothing waits.

steps:
  - name: restart_it
    type: systemd_unit
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 100
    fail_action: escalate

verification:
  - name: the_check_is_content
    type: metric_check
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 60
    retry_delay: 500ms
  - name: its_unit_is_active
    type: systemd_unit
    unit: ${service.unit}
    expect_state: active

no_rollback_reason: It tries to reach its server as before, only sooner.
