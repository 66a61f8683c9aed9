metadata:
  name: log_rotation_path_missing
  version: "2.0.0"
  summary: Resolve logrotate's error about one missing directory, log or user, and run it.
  description: >
    logrotate fails every night for something that is not there: logrotate.service failed with result exit-code,
    "error verifying olddir path /var/log/shop/old: No such file or directory", "found error in file shop, skipping",
    "error: stat of /var/log/shop/*.log failed: No such file or directory", "unknown user 'shop'". A clean-up removed
    the directory into which old logs are moved, or the software whose log is meant is gone, perhaps with its user,
    and its file in logrotate.d was left. Makes that directory again, lets logrotate pass over a log that does not
    exist, or puts the file of what is gone aside, and runs it once.
  tags: [logs, logrotate, rotation, olddir, missingok, missing]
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
      - { metric: disk.directory_bytes, direction: above }
      - { metric: "node_systemd_unit_state*", direction: above }
    logs:
      - "error verifying olddir path"
      - "error: stat of /\\S+ failed: no such file"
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
  missing: { obsolete: true }

diagnose:
  - name: something_is_missing
    type: command
    argv: [logrotate, --debug, --state, /dev/null, "${params.config}"]
    expect_exit: [0, 1]
    expect: >-
      result.stderr.matches('(?m)^error:.*((olddir path|stat of) /.*No such file or directory$|unknown (user|group) )')
    timeout: 3500ms
    measures: true

pre_execution_checks:
  - use: severity_warrants_action
  - { use: logrotate_dry_run, name: dry_run, with: { config: "${params.config}" } }
  - name: missing
    type: value
    values:
      errors: checks.dry_run.stderr.captures('(?m)^error:\\s(.*)').distinct()
      causes: result.errors.filter(error, !error.startsWith('found error in '))
      olddir: result.causes[0].capture('error verifying olddir path (\\S+):\\sNo such file')
      log: result.causes[0].capture('^stat of (\\S+) failed:\\sNo such file')
      orphan: result.causes[0].capture('^([\\w-]+):\\d+ unknown (?:user|group) ')
    expect: >-
      size(result.causes) == 1 &&
      (result.orphan != '' || (result.olddir + result.log).matches('^/(srv|opt|data|var|home)/(.+/)?logs?/'))
    fail_action: escalate
    reason: An operator must correct other errors.
  - { use: directory_is_missing, when: checks.missing.olddir != '', with: { path: "${checks.missing.olddir}" } }
  - name: log_config
    type: inspect
    when: checks.missing.log != ''
    source: files
    path: /etc/logrotate.d/*
    where: item.type == 'file' && item.text.contains(checks.missing.log)
    select: "{'path': item.path, 'requires_log': item.text.contains('nomissingok')}"
    expect: result.count == 1 && !result.items[0].requires_log
    fail_action: escalate
  - name: orphan_directories
    type: inspect
    when: checks.missing.orphan != ''
    source: lines
    path: /etc/logrotate.d/${checks.missing.orphan}
    pattern: '^\s*"?/'
    select: item.text.captures('(/[^\\s"]*)/')
    expect: size(result.items.flatten().distinct()) == 1 && result.items[0][0].matches('^/(var|srv|opt)/[\\w./@-]+$')
    fail_action: escalate
  - name: orphan_logs_are_gone
    type: inspect
    when: checks.missing.orphan != ''
    source: files
    path: ${checks.orphan_directories.items[0][0]}
    expect: result.count == 0
    fail_action: escalate
    reason: While logs remain, an operator must decide who owns them.
  - use: path_is_mounted
    with:
      path: >-
        ${checks.missing.orphan != '' ? checks.orphan_directories.items[0][0] :
        checks.missing.olddir + checks.missing.log}

steps:
  - name: create_olddir
    type: file
    when: checks.missing.olddir != ''
    operation: directory
    path: ${checks.missing.olddir}
    owner: ${checks.parent_is_intact.items[0].owner}:${checks.parent_is_intact.items[0].group}
    mode: ${checks.parent_is_intact.items[0].mode}
  - name: allow_missing_log
    type: file
    when: checks.missing.log != ''
    operation: replace
    path: ${checks.log_config.items[0].path}
    pattern: '^[^#\n]*${checks.missing.log.quoteRegex()}[^{}]*\{[ \t]*$'
    replacement: '\0\n    missingok'
  - name: create_directory
    type: file
    operation: directory
    when: checks.missing.orphan != ''
    path: /etc/logrotate.disabled
  - name: move_orphan_aside
    type: file
    when: checks.missing.orphan != ''
    operation: move_aside
    path: /etc/logrotate.d/${checks.missing.orphan}
    to: /etc/logrotate.disabled
  - { use: run_logrotate, with: { config: "${params.config}", state: "${params.state}" } }

verification:
  - { name: state_is_current, type: file, path: "${params.state}", expect: result.exists && result.age_seconds < 300 }

no_rollback_reason: Hale undoes the file changes, but a rotation cannot be undone.
