metadata:
  name: log_shipper_positions_renew
  version: "1.0.2"
  description: >
    A log shipper (Promtail, Filebeat, Fluent Bit, Vector or one of the house) ends at each start since the file
    in which it notes how far it came is damaged: "invalid yaml positions file", "can't read positions file:
    unexpected end", "error decoding registry: EOF", a truncated offset, cursor, bookmark or checkpoint file after
    a power loss or a full disk. Puts that file aside, which is kept, and starts the shipper, which begins a new one.
  tags: [logs, shipper, positions, registry, offset, corrupt, truncated]
  impact: change
  idempotent: true
  proof: linted
  services: []
  not_when:
    - its configuration has a syntax error
    - the disk of the logs is full
  signature:
    series:
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: systemd.unit_restarts, direction: above }
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "(positions?|registry|offsets?|cursor|bookmark|sincedb|checkpoints?|pos_file|state)( |_)?(file|data|db)?\\b.{0,200}(unmarshal|unexpected|unterminated|expecting|corrupt|truncated|malformed|invalid|decod|pars|EOF)"
      - "(unmarshal|unexpected|corrupt|truncated|malformed|invalid|decod|pars|can.?t read).{0,60}\\b(positions?|registry|offsets?|cursor|bookmark|sincedb|checkpoints?)\\b"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://grafana.com/docs/loki/latest/send-data/promtail/configuration/#positions

parameters:
  is_shipper:
    type: boolean
    description: Whether the service ships logs. What another reads twice it may also pay or send twice.
    from: >-
      (service.?name.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)(log-?ship|ship(per|ping)?([^a-z]|$)|log-?(forward|relay|agent|export|tail|push|stream|collect)|(forward|relay|agent|tail)[a-z]*-?logs?([^a-z]|$)|fluent|filebeat|promtail|vector|logstash|journalbeat|alloy)')
    default: false
  damaged:
    type: text
    description: A regular expression over what a shipper says of a file of its positions that it can't make sense of.
    default: >-
      (?i)(position|registry|offset|cursor|bookmark|sincedb|checkpoint|pos_file)[^\n]*(unmarshal|unexpected (end|eof|char|token|byte)|unterminated|expecting|corrupt|truncated|malformed|invalid|decod|pars(e|ing)|EOF)|(unmarshal|unexpected (end|eof|char|token|byte)|corrupt|truncated|malformed|invalid|decod|pars(e|ing))[^\n]*(position|registry|offset|cursor|bookmark|sincedb|checkpoint|pos_file)
  which:
    type: text
    description: An awk program that prints which of some files a complaint in a text is about.
    default: >-
      BEGIN { n = split(ARGV[1], line, "\n"); k = split(ARGV[2], file, "\n"); for (i = 1; i <= n; i++) {
      if (tolower(line[i]) !~ /unmarshal|unexpected|unterminated|expecting|corrupt|truncated|malformed|invalid|decod|pars[ei]|eof/) continue;
      for (j = 1; j <= k; j++) if (file[j] != "" && index(line[i], file[j])) it = file[j] } if (it != "") print it }

diagnose:
  - name: it_ships_logs
    type: condition
    condition: params.is_shipper && has(service.unit)
  - name: it_does_not_stay_up
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: result.active_state != 'active' || result.restarts > 0
  - name: its_journal_names_its_positions
    type: command
    when: has(service.unit) && !has(service.log_path)
    argv: [journalctl, --unit, "${service.unit}", --lines=40, --reverse, --since=-15min, --output=cat, --quiet, --no-pager]
    expect: result.stdout.matches(params.damaged)
    timeout: 3500ms
  - name: its_log_names_its_positions
    type: command
    when: has(service.log_path)
    argv: [tail, "--lines=40", "${service.log_path}"]
    expect: result.stdout.matches(params.damaged)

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
    reason: What another reads twice it may also pay or send twice.
  - name: it_is_down_or_falls_again
    type: systemd_unit
    unit: ${service.unit}
    expect: result.active_state != 'active'
    retries: 15
    retry_delay: 200ms
    reason: One that runs can read its positions, whatever it said before.
  - name: its_last_run
    type: command
    argv: [journalctl, --unit, "${service.unit}", --lines=15, --boot, --output=cat, --quiet, --no-pager]
    timeout_seconds: 10
    fail_action: escalate
  - name: its_log
    type: command
    when: has(service.log_path)
    argv: [tail, "--lines=15", "${service.log_path}"]
    timeout_seconds: 5
    fail_action: escalate
  # Its log only tells which of the files that there are is meant.
  - name: all_files_of_positions
    type: command
    argv: [find, /var/lib, /var/spool, /var/cache, /var/log, /srv, /opt, -xdev, -maxdepth, "4", -type, f, -size, "-64M", -regextype, posix-extended,
      -iregex, ".*/([^/]*(position|registry|offset|cursor|bookmark|sincedb|checkpoint)[^/]*|[^/]+[.]pos)", -print]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    timeout_seconds: 10
    fail_action: escalate
  - name: its_positions
    type: command
    argv: [awk, "${params.which}", "${checks.its_last_run.stdout + checks.?its_log.?stdout.orValue('')}", "${checks.all_files_of_positions.stdout}"]
    expect: result.stdout.trim() != ''
    timeout_seconds: 5
    fail_action: escalate
    reason: Where it complains of none of them, nobody knows what to put aside.
  - name: it_is_a_small_file_of_its_own
    type: command
    argv: [find, "${checks.its_positions.stdout.trim()}", -maxdepth, "0", -type, f, -size, "-64M", -print]
    expect: result.stdout != ''
    timeout_seconds: 5
    fail_action: escalate
    reason: A link, a directory or something large is more than how far it came.
  - name: nobody_has_it_open
    type: command
    argv: [find, /proc, -mindepth, "3", -maxdepth, "3", -path, "/proc/[0-9]*/fd/*", -lname, "${checks.its_positions.stdout.trim()}", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout_seconds: 10
    retries: 3
    retry_delay: 300ms
    fail_action: escalate
  - name: there_is_room_for_a_new_one
    type: file
    path: ${checks.its_positions.stdout.trim()}
    operation: stat
    expect: result.used_percent == null || result.used_percent < 99.5
    fail_action: escalate
    reason: On a full disk the new one would be cut short as well.

steps:
  - name: put_it_aside
    type: command
    argv: [mv, --no-clobber, --no-target-directory, --, "${checks.its_positions.stdout.trim()}", "${checks.its_positions.stdout.trim()}.damaged-${incident.id}"]
    timeout_seconds: 10
    reason: What is in it may still tell a person how far the shipper came.
  - name: forget_the_failure
    type: systemd_unit
    unit: ${service.unit}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: warn
  - name: start_it
    type: systemd_unit
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 90

verification:
  - name: its_unit_stays_active
    type: systemd_unit
    unit: ${service.unit}
    expect: result.active_state == 'active' && result.restarts == 0
    retries: 10
    retry_delay: 500ms
    hold: 3s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 40
    retry_delay: 500ms
    hold: 2s

rollback:
  - name: its_positions_as_before
    type: command
    argv: [mv, --no-clobber, --no-target-directory, --, "${checks.its_positions.stdout.trim()}.damaged-${incident.id}", "${checks.its_positions.stdout.trim()}"]
    undoes: put_it_aside
    timeout_seconds: 10
