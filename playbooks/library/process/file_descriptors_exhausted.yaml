metadata:
  name: file_descriptors_exhausted
  version: "1.6.0"
  description: >
    A service runs out of file descriptors: it leaks sockets or files, logs "Too many open files",
    accept and open fail with EMFILE, and new clients hang. Restarting it frees what it leaked; the
    leak itself and a higher nofile limit are for its owners.
  tags: [process, files, descriptors, leak]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - inotify watches or instances are used up
    - the whole system's file-max limit is reached
  signature:
    series:
      - { metric: systemd.unit_open_files_percent, direction: above }
      - { metric: "system.file_descriptors_*", direction: above }
      - { metric: process_open_fds, direction: above }
      - { metric: health.up, direction: below }
      - { metric: log.errors, direction: above }
    logs:
      - "too many open files"
      - "runs out of file descriptors"
      - "EMFILE"
      - "errno 24|\\(24:|accept.*failed.*24:"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man2/getrlimit.2.html
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.exec.html#Process%20Properties

diagnose:
  - name: its_software_has_no_limit_of_its_own
    type: condition
    condition: >-
      !service.?software.orValue(service.?name.orValue('')).matches('(?i)^(nginx|openresty|tengine|haproxy|memcached|redis|valkey|nats|postgres|mysql|mariadb|percona)')
    reason: These have a file open for each of their clients, and another playbook frees or raises what they may have.
  - name: its_log_says_so
    type: command
    when: has(service.log_path)
    argv: [tail, "--lines=200", "${service.log_path}"]
    expect: >-
      result.stdout.matches('(?i)(too many open files|EMFILE|errno 24)') ||
      incident.events.exists(e, e.message.contains('runs out of file descriptors'))
  - name: its_journal_says_so
    type: command
    when: has(service.unit) && !has(service.log_path)
    argv: [journalctl, --unit, "${service.unit}", --lines=100, --reverse, --since=-10min, --output=cat, --quiet, --no-pager]
    expect: >-
      result.stdout.matches('(?i)(too many open files|EMFILE|errno 24)') ||
      incident.events.exists(e, e.message.contains('runs out of file descriptors'))
    timeout: 3500ms
  - name: the_system_has_descriptors_left
    type: metric_check
    series: system.file_descriptors_percent
    condition: value < 80.0
    weight: weak
  - name: it_is_not_that_its_usual_clients_are_allowed_too_little
    type: command
    when: has(service.unit)
    argv: [ss, -t, -n, -H, --cgroup, -i, -O, state, established, sport, lt, ":32768"]
    expect: "result.stdout.matches('(?s)(/' + service.unit + ' [^\\n]*(bytes_received:[^\\n]*lastrcv|bytes_sent:[^\\n]*lastsnd):[0-9]{1,4} .*?){30}') ? false : null"
    timeout: 3500ms
    reason: Thirty clients at work and more are no leak; they come back.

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
  - name: its_software_has_a_limit_to_raise
    type: condition
    condition: "!service.?software.orValue(service.?name.orValue('')).matches('(?i)^(nginx|openresty|tengine|memcached)')"
    fail_action: escalate
    reason: nginx and memcached have as many files open as they have clients. A restart would end them all, and they come back.
  - name: there_is_a_way_to_restart
    type: condition
    condition: has(service.unit) || has(service.restart_command)
    fail_action: escalate
    reason: Configure `unit` or `restart_command` of this service.
  - name: the_system_has_some_left
    type: metric_check
    series: system.file_descriptors_percent
    condition: value < 90.0
    fail_action: escalate
    reason: Where the whole system is out of them, the culprit may be another.
  - name: process_before
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: result.active_state == 'active'
    fail_action: escalate
    reason: A service that is down does not leak.
  - name: it_can_be_verified
    type: condition
    condition: has(service.health_url) || has(service.unit)
    fail_action: escalate
    reason: Configure `health_url` or `unit` of this service; without them nothing tells whether it helped.
  - name: no_crowd_is_at_work
    type: command
    when: has(service.unit) && checks.?process_before.?main_pid.orValue(0) > 0
    argv: [ss, -t, -n, -H, -p, -i, -O, state, established]
    expect: >-
      !result.stdout.matches('(?s)(pid=' + string(checks.process_before.main_pid) + ',[^\n]*(bytes_received:[^\n]*lastrcv|bytes_sent:[^\n]*lastsnd):[0-9]{1,4} .*?){30}') &&
      (size(result.stdout) < 60000 ||
      !result.stdout.matches('(?s)(pid=' + string(checks.process_before.main_pid) + ',[^\n]*(bytes_received:[^\n]*lastrcv|bytes_sent:[^\n]*lastsnd):[0-9]{1,4} .*?){8}'))
    timeout_seconds: 10
    retries: 5
    retry_delay: 2s
    fail_action: escalate
    reason: Thirty clients and more go on saying or being told something every ten seconds, which is no leak. They
      would be thrown out, and come back at once. Of a long list only a part is seen, where fewer tell as much.
  - name: a_restart_loses_nothing
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_restart
    timeout_seconds: 15
    fail_action: escalate
    reason: What it holds in a deleted file would be gone, a copy of its files torn, or it waits for the lock of another.

steps:
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 90
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit)"
    argv: ["${service.restart_command}"]
    timeout_seconds: 90
    fail_action: escalate
  - name: its_new_run
    type: command
    when: has(service.unit)
    argv: [systemctl, show, --property=InvocationID, --value, --, "${service.unit}"]
    timeout_seconds: 10
    fail_action: escalate
    reason: What it said before is in the journal as well.

verification:
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 40
    retry_delay: 500ms
    hold: 2s
  - name: its_unit_is_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: it_runs
    type: process
    when: has(service.pid_file)
    match: { pid_file: "${service.pid_file}" }
    operation: count
    expect: result.count == 1
    retries: 10
    retry_delay: 500ms
  - name: it_complains_no_more
    type: command
    when: has(service.unit)
    argv: [journalctl, "_SYSTEMD_INVOCATION_ID=${steps.its_new_run.stdout.trim()}", --since=-3s, --output=cat, --quiet, --no-pager]
    expect: "!result.stdout.matches('(?i)too many open files')"
    timeout_seconds: 10
    retries: 12
    retry_delay: 500ms

no_rollback_reason: A restarted service can't be un-restarted; it runs as it did before the leak.
