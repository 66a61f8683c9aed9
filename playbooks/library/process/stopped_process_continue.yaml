metadata:
  name: stopped_process_continue
  version: "1.3.0"
  description: >
    A service hangs because its process was stopped by a signal and never continued: "health check of
    shop fails: no answer within 2s" or "its process is stopped", latency is high, state T in ps,
    SIGSTOP or SIGTSTP was sent by a debugger, a terminal or a backup script; the kernel accepts
    connections and nobody answers. Sends SIGCONT; nothing is restarted, no work is lost.
  tags: [process, stopped, signal, hang]
  impact: routine
  remedy: partial_restart
  idempotent: true
  services: []
  not_when:
    - the control group is frozen
    - the process crashed or is gone
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: check.state, direction: above }
    logs:
      - "its process is stopped"
      - "health check .* fails: no answer within"
      - "no answer within [0-9]+"
      - "(process|PROCS).*(stopped|state (=|is)? ?T\\b)"
      - "SIGSTOP|SIGTSTP"
      - "(no (answer|reply|response)|timed out|(does|did) not (answer|reply|respond|react)|took (more|longer) than)"
      - "can ?not (talk to|reach) (the )?(daemon|server)"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 6m
  references:
    - https://man7.org/linux/man-pages/man7/signal.7.html

diagnose:
  - name: a_process_of_the_unit_is_stopped
    measures: true
    type: command
    when: has(service.unit)
    argv: [ps, -e, -o, "stat=,unit:80="]
    expect: result.stdout.matches('(?m)^T[^ ]* +' + service.unit + ' *$')
  - name: the_rest_of_it_runs
    type: command
    when: has(service.unit)
    argv: [ps, -e, -o, "stat=,unit:80="]
    expect: >-
      result.stdout.matches('(?m)^T[^ ]* +' + service.unit + ' *$') && result.stdout.matches('(?m)^S[^ ]*s[^ ]* +' + service.unit + ' *$') &&
      incident.events.exists(e, e.message.matches('^(health )?check .* fails: ')) ? true : null
    weight: decisive
    reason: It waits for a helper of its own that was stopped, whatever that looks like from outside.
  - name: the_process_of_its_pid_file_is_stopped
    type: process
    when: has(service.pid_file)
    match: { pid_file: "${service.pid_file}", state: T }
    operation: count
    expect: result.count > 0
  - name: it_is_active_all_the_same
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: "result.active_state != 'active' ? false : incident.events.exists(e, e.message.contains('its process is stopped by a signal')) ? true : null"
  # A backup script may stop a service for as long as it copies its files, and continues it afterwards.
  - name: nobody_copies_meanwhile
    type: process
    match: { cmdline: "^([^ ]*/)?((cp|mv|rclone|tar|bsdtar|cpio|dd|ddrescue|restic|borg|criu|lvcreate|xfsdump)( |$)|rsync -?[^-])" }
    operation: count
    expect: "result.count == 0 ? null : false"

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
  - name: its_software_has_no_playbook_of_its_own
    type: condition
    condition: "!service.?software.orValue(service.?name.orValue('')).matches('(?i)^(redis|valkey|memcached|nats|nginx|haproxy|mysql|mariadb|postgres)')"
    reason: What restarts such a server lets it go on too, and proves more. RabbitMQ's restarts it only where nothing listens.
  - name: its_processes_are_known
    type: condition
    condition: has(service.unit) || has(service.pid_file)
    fail_action: escalate
    reason: Configure `unit` or `pid_file` of this service; what else is stopped on the host may be meant.
  - name: the_unit_is_stopped
    type: command
    when: has(service.unit)
    argv: [ps, -e, -o, "stat=,unit:80="]
    expect: result.stdout.matches('(?m)^T[^ ]* +' + service.unit + ' *$')
    timeout_seconds: 10
  - name: the_process_is_stopped
    type: process
    when: "!has(service.unit)"
    match: { pid_file: "${service.pid_file}", state: T }
    operation: count
    expect: result.count > 0
  - name: no_copy_is_being_made
    type: process
    match: { cmdline: "^([^ ]*/)?((cp|mv|rclone|tar|bsdtar|cpio|dd|ddrescue|restic|borg|criu|lvcreate|xfsdump)( |$)|rsync -?[^-])" }
    operation: count
    expect: result.count == 0
    fail_action: escalate
    reason: Whoever copies its files may have stopped it for that; if it goes on now, the copy is torn.
  - name: the_checks_of_the_host
    type: metric_check
    when: "!has(service.health_url)"
    series: check.state
    condition: value >= 0.0
    max_age: 10m
    fail_action: warn

steps:
  - name: continue_the_unit
    type: command
    when: has(service.unit)
    argv: [systemctl, kill, --signal=CONT, --kill-who=all, "${service.unit}"]
    timeout_seconds: 20
    fail_action: escalate
  - name: continue_the_process
    type: process
    when: "!has(service.unit)"
    match: { pid_file: "${service.pid_file}", state: T }
    operation: signal
    signal: CONT
    fail_action: escalate

verification:
  - name: none_of_the_unit_is_stopped
    type: command
    when: has(service.unit)
    argv: [ps, -e, -o, "stat=,unit:80="]
    expect: "!result.stdout.matches('(?m)^T[^ ]* +' + service.unit + ' *$')"
    timeout_seconds: 10
    hold: 2s
  - name: the_process_goes_on
    type: process
    when: has(service.pid_file)
    match: { pid_file: "${service.pid_file}", state: T }
    operation: count
    expect: result.count == 0
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 2s
  - name: the_check_is_content
    type: metric_check
    when: "incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))"
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 60
    retry_delay: 1500ms
  - name: what_piled_up_is_worked_off
    type: metric_check
    when: checks.?the_checks_of_the_host.?count.orValue(0) > 0 && checks.the_checks_of_the_host.series.all(s, s.value == 0.0)
    series: check.state
    condition: value == 0.0
    max_age: 10m
    retries: 30
    hold: 2s
    fail_action: warn
    reason: The stop is seen sooner than the backlog that it causes. A check that fails now may also be of another service.

no_rollback_reason: A process that runs is what everybody expects; who stops it on purpose sets the
  tag `maintenance_mode`.
