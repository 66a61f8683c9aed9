metadata:
  name: log_rotation_copy_aside
  version: "2.0.0"
  summary: Move backup copies out of /etc/logrotate.d, and run logrotate.
  description: >
    logrotate fails every night since a copy of one of its files was left beside it in /etc/logrotate.d, where it
    reads every file: logrotate.service failed with result exit-code, "error: nginx.old:1 duplicate log entry for
    /var/log/nginx/access.log", "found error in file nginx.old, skipping". Somebody saved the file before an edit or
    an upgrade. Sets the copy aside, which logrotate passes over anyway, and runs it once.
  tags: [logs, logrotate, rotation, duplicate, copy, backup]
  impact: change
  idempotent: true
  proof: proven
  services: [logrotate]
  not_when: [bad line in state file, parent directory has insecure permissions]
  signature:
    series:
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: "node_systemd_unit_state*", direction: above }
    logs:
      - "duplicate log entry for"
      - "logrotate\\.service.*failed"
      - "unit logrotate\\S* failed"
      - "not rotated|does(n't| not) rotate"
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
  copies: { obsolete: true }

diagnose:
  - name: log_is_listed_twice
    type: command
    argv: [logrotate, --debug, --state, /dev/null, "${params.config}"]
    expect_exit: [0, 1]
    expect: result.exit == 1 && result.stderr.matches('(?m)^error:\\s[\\w.~-]+:\\d+ duplicate log entry for ')
    timeout: 3500ms
    measures: true

pre_execution_checks:
  - use: severity_warrants_action
  - name: nobody_is_editing
    type: inspect
    source: files
    path: /etc/logrotate.d
    depth: 1
    where: item.age_seconds < 5
    expect: result.count == 0
    fail_action: wait
    max_wait: 30s
  - name: only_root_can_write
    type: inspect
    source: files
    path: /etc/logrotate.d
    depth: 1
    where: item.uid != 0 || item.type != 'link' && !item.permissions.matches('^.{4}-..-.$')
    expect: result.count == 0
    fail_action: escalate
  - { use: logrotate_dry_run, name: dry_run, with: { config: "${params.config}" } }
  - name: skipped
    type: value
    values:
      errors: checks.dry_run.stderr.captures('(?m)^error:\\s(.*)')
      names: checks.dry_run.stderr.captures('(?m)^error:\\s([\\w.~-]+):\\d+ duplicate log entry for ').distinct()
    expect: size(result.names) > 0 && result.errors.all(e, e.matches('duplicate log entry for |^found error in '))
    fail_action: escalate
    reason: The configuration has other errors.
  - name: original_names
    type: inspect
    source: list
    items: ${checks.skipped.names}
    select: item.capture('^(.+?)(?:[._-](?:bak|old|orig|saved?|backup|copy|disabled|off|20\\d\\d)[\\d._-]*|[.]\\d+|~)$')
  - name: each_is_a_copy
    type: inspect
    source: files
    path: /etc/logrotate.d/*
    select: item.name
    expect: checks.original_names.items.all(name, name in result.items)
    fail_action: escalate
    reason: If two different files list the same log, an operator must choose one.

steps:
  - { name: create_directory, type: file, operation: directory, path: /etc/logrotate.disabled }
  - name: move_copies_aside
    type: file
    operation: move_aside
    path: ${checks.skipped.names.map(name, '/etc/logrotate.d/' + name)}
    to: /etc/logrotate.disabled
  - { use: run_logrotate, with: { config: "${params.config}", state: "${params.state}" } }

verification:
  - { name: state_is_current, type: file, path: "${params.state}", expect: result.exists && result.age_seconds < 300 }

no_rollback_reason: Hale undoes the file changes, but a rotation cannot be undone.
