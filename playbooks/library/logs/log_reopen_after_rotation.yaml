metadata:
  name: log_reopen_after_rotation
  version: "1.0.1"
  description: >
    Since its log was rotated a service writes on into the old one: access.log is empty or has had no new line for minutes, access.log.1
    grows, statistics, fail2ban or a shipper see nothing, while the service itself is well. logrotate renamed the file, and nobody told the service
    to open the new one, as its rotation has no postrotate or that could not reach it. Reloads the service, which then opens its logs anew and
    cuts no connection.
  tags: [logs, logrotate, postrotate, access log, empty, reopen, reload]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the log was deleted
    - the service is down
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "\\b(no|nothing|none|without)\\b.*\\b(logged|written|lines?|entr(y|ies)|requests?)\\b.*\\blogs?\\b"
      - "[./-]log\\b.*\\b(empty|stale|silent|0 bytes|old|no (new )?(lines?|entr(y|ies)))\\b"
      - "\\b(no|nothing|not|none)\\b.*\\b(logged|written)\\b"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man8/logrotate.8.html
    - https://nginx.org/en/docs/control.html#logs

parameters:
  unit:
    type: text
    description: The unit that writes the log.
    from: service.unit
    default: ""
    pattern: "([A-Za-z0-9_.@:-]+\\.service)?"
  writes_turned_logs:
    type: text_list
    description: What find is told to find logs that a process has open to write, and that bear the name of one that was rotated.
    default: [/proc, -mindepth, "3", -maxdepth, "3", -path, "/proc/[0-9]*/fd/*", -perm, "-200", "(", -lname, "/*log.1", -o, -lname, "/*log[.-]20[0-9][0-9]*[0-9]", ")"]

diagnose:
  - name: it_writes_a_log_that_was_turned
    measures: true
    type: command
    when: params.unit != ''
    argv: [find, "${params.writes_turned_logs}", -execdir, grep, -qsF, -e, "/${params.unit}", ../cgroup, ";", -printf, "%l\\n"]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    timeout: 3500ms
  - name: it_runs_and_can_be_reloaded
    type: command
    when: params.unit != ''
    argv: [systemctl, show, "--property=ActiveState,CanReload", --, "${params.unit}"]
    expect: result.stdout.contains('ActiveState=active') && result.stdout.contains('CanReload=yes')

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: its_unit_is_known
    type: condition
    condition: params.unit != ''
    fail_action: escalate
    reason: Configure `unit` of this service.
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: it_can_be_reloaded
    type: command
    argv: [systemctl, show, "--property=ActiveState,CanReload", --, "${params.unit}"]
    expect: result.stdout.contains('ActiveState=active') && result.stdout.contains('CanReload=yes')
    timeout_seconds: 10
    fail_action: escalate
    reason: To restart it for a log could cut its connections.
  - name: its_settings_are_sound
    type: command
    when: params.unit == 'nginx.service'
    argv: [nginx, -t, -q]
    timeout_seconds: 20
    fail_action: escalate
  - name: nobody_rotates_now
    type: process
    match: { name: logrotate }
    operation: count
    expect: result.count == 0
    fail_action: wait
    max_wait_seconds: 60
    reason: It may be about to tell the service itself.
  - name: it_still_writes_the_old_one
    type: command
    argv: [find, "${params.writes_turned_logs}", -execdir, grep, -qsF, -e, "/${params.unit}", ../cgroup, ";", -printf, "%l\\n"]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    timeout_seconds: 10
  - name: its_main_process
    type: systemd_unit
    unit: ${params.unit}
    expect_state: active
    timeout_seconds: 10

steps:
  - name: have_it_open_its_logs
    type: systemd_unit
    unit: ${params.unit}
    operation: reload
    timeout_seconds: 60
    fail_action: escalate

verification:
  - name: it_is_well
    type: systemd_unit
    unit: ${params.unit}
    expect_state: active
    hold: 2s
  - name: it_writes_the_old_one_no_more
    type: command
    argv: [find, "/proc/${checks.its_main_process.main_pid}/fd", -mindepth, "1", -maxdepth, "1", -perm, "-200", "(", -lname, "/*log.1", -o, -lname, "/*log[.-]20[0-9][0-9]*[0-9]", ")", -print]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout_seconds: 5
    retries: 10
    fail_action: escalate
    reason: Not every service opens its logs anew when it is reloaded. Old workers may write there until they are done.
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 10
    retry_delay: 500ms
  - name: the_check_is_content
    type: metric_check
    when: "incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))"
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 60
    retry_delay: 1s
    fail_action: escalate

no_rollback_reason: What was written into the old log stays there.
