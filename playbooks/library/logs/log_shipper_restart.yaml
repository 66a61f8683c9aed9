metadata:
  name: log_shipper_restart
  version: "1.4.0"
  description: >
    Log messages no longer arrive: the log daemon or shipper (rsyslog, syslog-ng, Fluent Bit,
    Fluentd, Filebeat, Promtail, Vector, Logstash) was killed, is stopped or hangs, /var/log/syslog
    or the central log has had no new lines for minutes, its queue grows, "action suspended" or
    "lost messages"; or somebody deleted or moved its file, and it goes on writing into the deleted one.
    Checks its configuration, restarts it and proves with a test message that logs arrive again.
  tags: [logs, rsyslog, shipper, restart]
  impact: routine
  idempotent: true
  proof: proven
  services: [rsyslog, syslog-ng, fluent-bit, fluentd, filebeat, promtail, vector, logstash]
  not_when:
    - its configuration has a syntax error
    - the disk of the logs is full
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: process.instances, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: "rsyslog_queue_size*", direction: above }
      - { metric: "rsyslog_action_suspended*", direction: above }
      - { metric: "fluentbit_output_retries_failed*", direction: above }
      - { metric: "promtail_dropped_*", direction: above }
      - { metric: "filebeat_libbeat_pipeline_events_dropped*", direction: above }
      - { metric: systemd.unit_active, direction: below }
      - { metric: log.lines, direction: below }
    logs:
      - "systemd unit [^ ]+ is down:"
      - "\\b(messages?|lines?|logs?|entries)\\b.*\\b(don.?t|do(es)? not|did(n.?t| not)|no longer|never|not) (arriv|reach|get to|written)"
      - "(log|syslog) (messages?|lines?) .*(not|no longer) (arriv|reach|written)"
      - "no (new )?(log|syslog) (messages?|lines?)"
      - "(rsyslogd?|syslog-ng|fluent-?bit|fluentd|filebeat|promtail|logstash|vector)\\b.*(dead|killed|stopped|failed|exited|not running)"
      - "action '.*' suspended"
      - "imuxsock lost [0-9]+ messages"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.rsyslog.com/doc/troubleshooting/index.html
    - https://man7.org/linux/man-pages/man8/rsyslogd.8.html

parameters:
  unit:
    type: text
    description: Its unit.
    from: service.unit
    default: ""
    pattern: "([A-Za-z0-9_.@:-]+\\.service)?"
  process:
    type: text
    description: The name of its process.
    from: "has(service.process) ? service.process : service.name == 'rsyslog' || service.?software.orValue('') == 'rsyslog' || service.?unit.orValue('').startsWith('rsyslog') ? 'rsyslogd' : service.name"
    default: rsyslogd
    pattern: "[A-Za-z0-9_.-]+"
  arrives_in:
    type: text
    description: The file in which a message that `logger` sends has to arrive. Nothing is proven
      without it.
    from: "has(service.arrives_in) ? service.arrives_in : service.name == 'rsyslog' || service.?unit.orValue('') == 'rsyslog.service' ? '/var/log/syslog' : ''"
    default: ""
    pattern: "(/[A-Za-z0-9_.@/-]+)?"

diagnose:
  - name: none_is_at_work_or_its_file_is_gone
    measures: true
    type: command
    argv: [find, /proc, -mindepth, "2", -maxdepth, "3", "!", -path, "/proc/[0-9]*", -prune, -o,
      -path, "/proc/[0-9]*/stat", -exec, grep, -shoF, -e, "(${params.process}) R", -e, "(${params.process}) S", -e, "(${params.process}) D", -e, "(${params.process}) I", -e, "(${params.process}) T", "{}", +, -o,
      -path, "/proc/[0-9]*/fd/*", -perm, "-200", "(",
      -lname, "${params.arrives_in != '' ? params.arrives_in : '/nowhere'} (deleted)", -o,
      -lname, "${params.arrives_in != '' ? params.arrives_in : '/nowhere'}[._~-]*", -o,
      "(", -lname, "/var/log/* (deleted)", -o, -lname, "/var/log/*.[0-9]", -o, -lname, "/var/log/*.old", -o, -lname, "/var/log/*.bak", -o,
      -lname, "/var/log/*-20[0-9][0-9][0-9][0-9][0-9][0-9]", ")", -execdir, grep, -qsxF, -e, "${params.process}", ../comm, ";", ")",
      -printf, "writes to the former %l\\n"]
    expect_exit: [0, 1]
    expect: >-
      result.stdout.contains('writes to the former ') || !result.stdout.contains('(' + params.process + ') ') ? true :
      result.stdout.matches('[)] [RSDI]') || has(service.unit) ? false : null
    timeout: 3500ms
    reason: It is gone, or there only as a zombie, or what it writes to has no name any more. One that was only stopped
      by a signal goes on where it was, as soon as it is told to. Its own check of its configuration would be seen here as well, so that comes later.
  - name: it_works_under_no_other_name
    type: command
    when: params.unit != '' && size(params.process) <= 15
    argv: [ps, -e, -o, "stat=,comm:32=,unit:100="]
    expect: >-
      result.stdout.matches('(?m)^[RSDI][^ ]* .* ' + params.unit + ' *$') &&
      !result.stdout.matches('(?m)^[^ ]+ +' + params.process + ' ') ? false : null
    reason: Some run as java, python or ruby; they are not gone because none is called like the service.
  - name: no_lock_keeps_it_from_starting
    type: command
    when: params.unit != ''
    argv: [journalctl, --unit, "${params.unit}", --lines=40, --reverse, --since=-1h, --output=cat, --quiet, --no-pager]
    expect: "result.stdout.matches('(?i)(already locked|(pid|lock) ?file .*exists)') ? false : null"
    timeout: 3500ms
    reason: It would refuse to start once more.
  - name: nothing_arrives
    type: file
    when: params.arrives_in != ''
    path: ${params.arrives_in}
    expect: result.age_seconds > 10
    weight: weak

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
    condition: "incident.severity in ['warning', 'critical']"
  - name: there_is_a_way_to_restart
    type: condition
    condition: params.unit != '' || has(service.restart_command)
    fail_action: escalate
    reason: Configure `unit` or `restart_command` of this service.
  - name: rsyslog_can_read_its_configuration
    type: command
    when: params.process == 'rsyslogd'
    argv: [rsyslogd, -N1]
    timeout: 20s
    fail_action: escalate
    reason: With a broken configuration it would not come back.
  - name: there_is_room_for_logs
    type: file
    path: /var/log/*
    operation: stat
    expect: result.used_percent < 99.5
    fail_action: escalate
    reason: On a full disk nothing can be written.

steps:
  - name: restart_the_unit
    type: systemd_unit
    when: params.unit != ''
    unit: ${params.unit}
    operation: restart
    expect_state: active
    timeout: 2m
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: params.unit == ''
    argv: ["${service.restart_command}"]
    timeout: 2m
    fail_action: escalate
  - name: send_a_message
    type: command
    when: params.arrives_in != ''
    argv: [logger, --tag, hale, "probe of ${incident.id}: logs arrive"]
    timeout_seconds: 5
    fail_action: warn

verification:
  - name: the_message_arrives
    type: log_check
    when: params.arrives_in != ''
    path: ${params.arrives_in}
    pattern: "hale.*probe of .*logs arrive"
    min_count: 1
    retries: 20
    retry_delay: 500ms
  - name: its_unit_stays_active
    type: systemd_unit
    when: params.unit != ''
    unit: ${params.unit}
    expect_state: active
    retries: 5
    hold: 2s
  - name: its_process_is_at_work
    type: command
    argv: [ps, -o, "stat=", -C, "${params.process}"]
    expect_exit: [0, 1]
    expect: "result.stdout.matches('(?m)^[RSDI]')"
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: its_check_is_content
    type: metric_check
    when: "incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))"
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 60
    retry_delay: 1s
    reason: It may look at another file, or at what arrives elsewhere.

no_rollback_reason: A restart can't be undone; if it does not come back, a person is told.
