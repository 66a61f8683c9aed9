metadata:
  name: log_shipper_restart
  version: "2.0.0"
  summary: Restart a log daemon or shipper that is down, or writes to a deleted or rotated file.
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
    events: [{ kind: unit_down }]
    logs:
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
    from: >-
      has(service.process) ? service.process :
      (service.name + service.?software.orValue('') + service.?unit.orValue('')).contains('rsyslog') ?
      'rsyslogd' : service.name
    default: rsyslogd
    pattern: "[A-Za-z0-9_.-]+"
  arrives_in:
    type: text
    description: The file in which a test message from `logger` must arrive. If empty, none is sent.
    from: >-
      has(service.arrives_in) ? service.arrives_in :
      service.name == 'rsyslog' || service.?unit.orValue('') == 'rsyslog.service' ? '/var/log/syslog' : ''
    default: ""
    pattern: "(/[A-Za-z0-9_.@/-]+)?"

target: { unit: "${params.unit}", path: /var/log }

diagnose:
  - name: is_down_or_writes_a_stale_log
    type: condition
    when: params.unit != ''
    condition: facts.cause.kind in ['crashed', 'stopped'] || size(facts.open_logs.stale_writes) > 0
    measures: true
  - name: process_is_gone
    type: process
    when: params.unit == ''
    match: { name: "${params.process}" }
    expect: result.count == 0
    measures: true

pre_execution_checks:
  - use: may_restart
  - name: config_is_valid
    type: service
    operation: test_config
    when: params.process == 'rsyslogd'
    argv: [rsyslogd, -N1]
    fail_action: escalate
  - { name: logs_have_room, type: condition, condition: facts.disk.used_percent < 99.5, fail_action: escalate }

steps:
  - { name: restart, type: service, operation: restart, timeout: 2m }
  - name: send_test_message
    type: command
    when: params.arrives_in != ''
    argv: [logger, --tag, hale, "probe of ${incident.id}: logs arrive"]
    fail_action: warn

verification:
  - name: test_message_arrives
    type: log_check
    when: params.arrives_in != ''
    path: ${params.arrives_in}
    pattern: "hale.*probe of .*logs arrive"
    min_count: 1
    retries: 20
    retry_delay: 500ms
  - name: process_runs
    type: process
    when: params.unit == ''
    match: { name: "${params.process}" }
    expect: result.count > 0
    retries: 5
    hold: 2s
  - use: service_is_healthy
  - use: check_passes

no_rollback_reason: A restart cannot be undone.
