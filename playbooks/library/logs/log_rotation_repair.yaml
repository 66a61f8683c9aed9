metadata:
  name: log_rotation_repair
  version: "2.0.0"
  summary: Clear what blocks logrotate (a stuck run, damaged state, loose permissions), and run it.
  description: >
    Logs are not rotated any more although their configuration is right: logrotate fails with "bad top line in state
    file", "bad month" or "state file is already locked", or skips a log "because parent directory has insecure
    permissions", logrotate.service failed, a log grows far beyond its size limit. Ends a logrotate that is stopped or
    has hung for an hour, puts a damaged state file aside, takes the right to write in a log directory from everybody
    but its owner, runs logrotate with its configuration and checks that it ends well.
  tags: [logs, logrotate, rotation, state, lock]
  impact: change
  idempotent: true
  proof: proven
  services: [logrotate]
  not_when: [logrotate has an error in its configuration]
  signature:
    series:
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: disk.directory_bytes, direction: above }
      - { metric: "node_systemd_unit_state*", direction: above }
    logs:
      - "bad (top line|line|year|month|day|hour|minute|second)[ 0-9]*.* in state file"
      - "state file .* is already locked"
      - "logrotate\\.service.*failed"
      - "unit logrotate\\S* failed"
      - "not rotated|does(n't| not) rotate"
      - "parent directory has insecure permissions"
      - "ignoring \\S+ because it is writable by group or others"
  max_route: execute
  scope: service
  max_duration: 15m
  references:
    - https://man7.org/linux/man-pages/man8/logrotate.8.html

parameters:
  config:
    type: text
    description: The configuration file of logrotate.
    from: service.logrotate_config
    default: /etc/logrotate.conf
    pattern: "/[A-Za-z0-9_.@/-]+"
  state:
    type: text
    description: The state file of logrotate.
    from: service.logrotate_state
    default: /var/lib/logrotate/status
    pattern: "/var/lib/[A-Za-z0-9_.@/-]+"
  overdue:
    type: text_list
    description: Configuration files whose logs are rotated even if they are not due.
    default: []
    pattern: '/etc/logrotate\.d/[A-Za-z0-9_.@-]+'
  logs:
    type: text
    description: The directory that contains the log directories.
    from: service.log_dir
    default: /var/log
    pattern: "/[A-Za-z0-9_.@/-]+[A-Za-z0-9_.@-]"

diagnose:
  - name: has_a_treatable_error
    type: command
    argv: [logrotate, --debug, --state, "${params.state}", "${params.config}"]
    expect_exit: [0, 1]
    expect: "result.stderr.matches('in state file|insecure permissions|writable by group or others') ? true : null"
    timeout: 3500ms
    measures: true
  - { name: run_is_paused, type: process, match: { name: logrotate, state: T }, expect: result.count > 0, weight: weak }
  - name: config_has_no_error
    type: command
    argv: [logrotate, --debug, --state, /dev/null, "${params.config}"]
    expect_exit: [0, 1]
    expect: result.exit == 0 || result.stderr.captures('(?m)^error:\\s(\\w*)').distinct() == ['skipping']
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: config_is_valid
    type: command
    argv: [logrotate, --debug, --state, /dev/null, "${params.config}"]
    expect_exit: [0, 1]
    expect: result.exit == 0 || result.stderr.captures('(?m)^error:\\s(\\w*)').distinct() == ['skipping']
    fail_action: escalate
  - name: insecure
    type: value
    values:
      path: >-
        checks.config_is_valid.stderr.capture('skipping "(/[\\w./@-]*)/[^/"]*" because parent directory has insecure')
    expect: >-
      checks.config_is_valid.exit == 0 || result.path.startsWith(params.logs + '/') ||
      result.path.matches('^/(srv|opt|data|var|home)/(.+/)?logs?(/|$)')
    fail_action: escalate
  - { use: log_directory_may_be_closed, when: checks.insecure.path != '', with: { path: "${checks.insecure.path}" } }
  - name: ignored_files
    type: inspect
    source: files
    path: /etc/logrotate.d/*
    # An operator must first read a file that a user other than root could write.
    where: item.type == 'file' && item.uid == 0 && item.gid == 0 && item.permissions.matches('^.{4}w..-.$')
    select: item.path
  - name: dry_run
    type: command
    argv: [logrotate, --debug, --state, "${params.state}", "${params.config}"]
    expect_exit: [0, 1]

steps:
  - { name: protect_files, type: file, operation: mode, mode: g-w, path: "${checks.ignored_files.items}" }
  - name: protect_directory
    type: file
    when: checks.insecure.path != ''
    operation: mode
    path: ${checks.insecure.path}
    mode: go-w
  - { name: end_paused_run, type: process, operation: signal, match: { name: logrotate, state: T }, kill_after: true }
  - { name: end_hung_run, type: process, operation: signal, match: { name: logrotate, min_age: 1h }, kill_after: true }
  - name: move_state_aside
    type: file
    when: checks.dry_run.stderr.contains('in state file')
    operation: move_aside
    path: ${params.state}
  - { use: run_logrotate, with: { config: "${params.config}", state: "${params.state}" } }
  - name: rotate_overdue_logs
    type: command
    when: size(params.overdue) > 0
    argv: [logrotate, --force, --state, "${params.state}", "${params.overdue}"]
    timeout: 5m

verification:
  - { name: state_is_current, type: file, path: "${params.state}", expect: result.exists && result.age_seconds < 300 }

no_rollback_reason: Hale undoes the file changes, but not a rotation or the end of a stuck run.
