metadata:
  name: rsyslog_input_socket_renew
  version: "1.0.0"
  description: >
    The socket at which rsyslog takes the lines of an application or of a chroot was deleted: rsyslog runs and logs no
    error, "logger: socket: No such file or directory", and no log line is forwarded or arrives any more. Restarts
    rsyslog, which makes its sockets only as it starts.
  tags: [log, syslog, rsyslog, socket, imuxsock]
  impact: routine
  idempotent: true
  proof: proven
  services: [rsyslog]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "socket /[^ ]+.{0,40}no such file or directory"
      - "\\b(logs?|lines?|messages?)\\b.*\\b(forwarded|arrive|reach)"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.rsyslog.com/doc/configuration/modules/imuxsock.html

parameters:
  unit:
    type: text
    description: The unit of rsyslog.
    default: rsyslog.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  sockets_and_settings:
    type: text_list
    description: Arguments of find for the sockets that there are, and for the settings of rsyslog.
    default: [/etc/rsyslog.conf, /etc/rsyslog.d, /run, /var/spool/postfix/dev, /var/lib/haproxy, -maxdepth, "4",
      "(", -type, s, -o, -type, f, -path, "/etc/rsyslog*.conf", ")"]
  lost:
    type: text
    description: An awk program that is told those files, and prints a socket of rsyslog's that is bound and has no file.
    default: >-
      BEGIN { for (i = 1; i < ARGC; i++) { if (ARGV[i] !~ /^\/etc\//) { there[ARGV[i]]; continue }
      while ((getline line < ARGV[i]) > 0) { sub(/#.*/, "", line);
      if (match(tolower(line), /(socket *= *"|addunixlistensocket +)\//)) { at = substr(line, RSTART + RLENGTH - 1); sub(/[" \t].*/, "", at); its[at] } } }
      while ((getline line < "/proc/net/unix") > 0) if (split(line, word, " ") == 8 && word[8] in its && !(word[8] in there) &&
      word[8] ~ /^\/(run|var\/spool\/postfix\/dev|var\/lib\/haproxy)(\/[^\/]+)(\/[^\/]+)?(\/[^\/]+)?$/) { print word[8]; exit } }

diagnose:
  - name: a_socket_of_it_has_no_file
    measures: true
    type: command
    argv: [find, "${params.sockets_and_settings}", -exec, awk, "${params.lost}", "{}", +]
    expect_exit: [0, 1]
    expect: result.stdout.startsWith('/')
    timeout: 3500ms
    weight: decisive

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
  - name: it_runs
    type: systemd_unit
    unit: ${params.unit}
    expect: result.active_state == 'active'
    timeout_seconds: 10
  - name: the_socket_is_still_gone
    type: command
    argv: [find, "${params.sockets_and_settings}", -exec, awk, "${params.lost}", "{}", +]
    expect_exit: [0, 1]
    expect: result.stdout.startsWith('/')
    timeout_seconds: 10
  - name: its_configuration_is_sound
    type: command
    argv: [rsyslogd, -N1]
    timeout_seconds: 15
    fail_action: escalate
    reason: It would not start again.
  - name: nothing_waits_in_its_memory
    type: command
    argv: [journalctl, --unit, "${params.unit}", --lines=100, --reverse, --since=-1d, --output=cat, --quiet, --no-pager]
    expect: "!result.stdout.contains(' suspended') || result.stdout.matches('^.* resumed')"
    timeout_seconds: 10
    fail_action: escalate
    reason: What it could not send yet might be lost.

steps:
  - name: restart_it
    type: systemd_unit
    unit: ${params.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 100
    fail_action: escalate

verification:
  - name: the_socket_is_back
    type: command
    argv: [find, "${params.sockets_and_settings}", -print]
    expect_exit: [0, 1]
    expect: result.stdout.contains(checks.the_socket_is_still_gone.stdout.trim())
    timeout_seconds: 10
    retries: 5
    hold: 1s
  - name: the_check_is_content
    type: metric_check
    when: "incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))"
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 30
    retry_delay: 5s

no_rollback_reason: A socket without a file takes nothing.
