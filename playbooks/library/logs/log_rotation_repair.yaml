metadata:
  name: log_rotation_repair
  version: "1.3.0"
  description: >
    Logs are not rotated any more although their configuration is right: logrotate fails with "bad
    top line in state file", "bad month" or "state file is already locked", or skips a log "because parent
    directory has insecure permissions", logrotate.service failed, a log grows far beyond its size limit.
    Ends a logrotate that is stopped or has hung for an hour, puts a damaged state file aside, takes the right
    to write in a log directory from everybody but its owner, runs logrotate with its configuration and
    checks that it ends well.
  tags: [logs, logrotate, rotation, state, lock]
  impact: change
  idempotent: true
  proof: proven
  services: [logrotate]
  not_when:
    - logrotate has an error in its configuration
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
    description: logrotate's configuration.
    from: service.logrotate_config
    default: /etc/logrotate.conf
    pattern: "/[A-Za-z0-9_.@/-]+"
  state:
    type: text
    description: logrotate's state file.
    from: service.logrotate_state
    default: /var/lib/logrotate/status
    pattern: "/var/lib/[A-Za-z0-9_.@/-]+"
  overdue:
    type: text_list
    description: Configurations of single logs that are rotated even if they are not due.
    default: []
    pattern: "/etc/logrotate\\.d/[A-Za-z0-9_.@-]+"

  logs:
    type: text
    description: Below it lie the directories of logs.
    from: service.log_dir
    default: /var/log
    pattern: "/[A-Za-z0-9_.@/-]+[A-Za-z0-9_.@-]"

diagnose:
  - name: its_state_is_damaged
    type: command
    argv: [logrotate, --debug, --state, "${params.state}", "${params.config}"]
    expect_exit: [0, 1]
    expect: "result.stderr.matches('error: bad .* in state file')"
    timeout: 3500ms
    weight: weak
    reason: A dry run, which changes nothing.
  - name: one_is_stopped
    type: process
    match: { name: logrotate, state: T }
    operation: count
    expect: result.count > 0
    weight: weak
    reason: It holds the lock on the state file.
  - name: it_ignores_a_file
    type: command
    argv: [find, /etc/logrotate.d, -maxdepth, "1", -type, f, -perm, /022, -print]
    expect: result.stdout != ''
    weight: weak
    reason: logrotate passes over a file that others than its owner may write, and ends well.
  - name: its_configuration_is_sound
    type: command
    argv: [logrotate, --debug, --state, /dev/null, "${params.config}"]
    expect_exit: [0, 1]
    expect: >-
      result.exit == 0 || result.stderr.contains('insecure permissions') && !result.stderr.matches('(?m)^error: ([^s]|s[^k])')
    timeout: 3500ms
    reason: A log that it only skips, since its directory is open to all, is no mistake of the configuration.
  - name: it_skips_a_log
    measures: true
    type: command
    argv: [find, "${params.logs}", -maxdepth, "3", -type, d, "!", -perm, "-1000", "(", -perm, "-002", -o, -perm, "-020", "!", -group, root, ")", -print, -quit]
    expect: "result.stdout != '' ? true : null"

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
  - name: configuration_is_sound
    type: command
    argv: [logrotate, --debug, --state, /dev/null, "${params.config}"]
    expect_exit: [0, 1]
    expect: >-
      result.exit == 0 || result.stderr.contains('insecure permissions') && !result.stderr.matches('(?m)^error: ([^s]|s[^k])')
    timeout: 30s
    fail_action: escalate
    reason: What is wrong in a configuration has to be corrected by a person.
  - name: directory_open_to_others
    type: command
    when: checks.configuration_is_sound.exit != 0
    argv: [expr, "x ${checks.configuration_is_sound.stderr}", ":", '.*error: skipping "\(/[A-Za-z0-9_./@-]*\)/[^/"]*" because parent directory has insecure permissions']
    expect: result.stdout.trim().startsWith(params.logs + '/') || result.stdout.trim().matches('^/(srv|opt|data|var|home)/([A-Za-z0-9_.@-]+/)*logs?(/|$)')
    timeout_seconds: 5
    fail_action: escalate
  - name: who_may_write_there
    type: command
    when: checks.configuration_is_sound.exit != 0
    argv: [find, "${checks.directory_open_to_others.stdout.trim()}", -maxdepth, "0", -type, d, "!", -perm, "-1000", "(", -perm, "-002", -printf, "all", -o, -perm, "-020", -printf, "%u:%g", ")"]
    expect: result.stdout.matches('^(all|[a-z_][a-z0-9_-]*:[a-z_][a-z0-9_-]*)$')
    timeout_seconds: 5
    fail_action: escalate
  - name: members_of_the_group
    type: command
    when: checks.configuration_is_sound.exit != 0 && checks.who_may_write_there.stdout != 'all'
    argv: [awk, -F, ":", -v, "who=${checks.who_may_write_there.stdout}", 'BEGIN { split(who, w, ":") }
      FILENAME == "/etc/group" && $1 == w[2] { gid = $3; n = split($4, m, ","); for (i = 1; i <= n; i++) if (m[i] != w[1]) print m[i] }
      FILENAME == "/etc/passwd" && $4 == gid && $1 != w[1] { print $1 }
      END { if (gid == "") print "unknown" }', /etc/group, /etc/passwd]
    expect: result.stdout == ''
    timeout_seconds: 5
    fail_action: escalate
    reason: One that is open to others of a group may be meant so; then its configuration needs `su`.
  - name: its_owner
    type: command
    when: checks.configuration_is_sound.exit != 0
    argv: [stat, "--format=%u", "${checks.directory_open_to_others.stdout.trim()}"]
    timeout_seconds: 5
    fail_action: escalate
  - name: nobody_else_writes_there
    type: command
    when: checks.configuration_is_sound.exit != 0
    argv: [find, "${checks.directory_open_to_others.stdout.trim()}", -mindepth, "1", -maxdepth, "1", "!", -uid, "${checks.its_owner.stdout.trim()}", "!", -uid, "0", -print, -quit]
    expect: result.stdout == ''
    timeout_seconds: 10
    fail_action: escalate
    reason: Who has files of his own there would be shut out.
  - name: look_at_the_state
    type: command
    argv: [logrotate, --debug, --state, "${params.state}", "${params.config}"]
    expect_exit: [0, 1]
    timeout: 30s

steps:
  - name: let_only_root_write
    type: command
    argv: [find, /etc/logrotate.d, -maxdepth, "1", -type, f, -links, "1", -user, root, -group, root, -perm, /020, "!", -perm, /002, -exec, chmod, g-w, "{}", +]
    timeout_seconds: 10
    fail_action: warn
    reason: Nobody but root can have written them. What others could write a person has to read first.
  - name: let_only_its_owner_write
    type: command
    when: checks.configuration_is_sound.exit != 0
    argv: [chmod, "go-w", "${checks.directory_open_to_others.stdout.trim()}"]
    timeout_seconds: 10
    fail_action: escalate
    reason: In a directory that others may write logrotate, which is root, could be led to any file.
  - name: end_a_stopped_one
    type: process
    match: { name: logrotate, state: T }
    operation: signal
    signal: TERM
    grace: 2s
    kill_after: true
    fail_action: escalate
    reason: It holds the lock on the state file and will never go on.
  - name: end_one_that_hangs
    type: process
    match: { name: logrotate, min_age: 1h }
    operation: signal
    signal: TERM
    grace: 5s
    kill_after: true
    fail_action: escalate
  - name: put_a_damaged_state_aside
    type: command
    when: "checks.look_at_the_state.stderr.contains('in state file')"
    argv: [mv, --force, "${params.state}", "${params.state}.damaged"]
    timeout_seconds: 10
    reason: logrotate makes a new one; logs are then next rotated when they are due or too large.
  - name: rotate
    type: command
    argv: [logrotate, --state, "${params.state}", "${params.config}"]
    timeout: 5m
    retries: 2
    retry_delay: 3s
  - name: rotate_what_is_overdue
    type: command
    when: size(params.overdue) > 0
    argv: [logrotate, --force, --state, "${params.state}", "${params.overdue}"]
    timeout: 5m
    fail_action: escalate
  - name: clear_the_failed_unit
    type: command
    argv: [systemctl, reset-failed, logrotate.service]
    timeout_seconds: 10
    fail_action: warn
    reason: Where cron starts it there is no such unit.

verification:
  - name: it_ignores_none
    type: command
    argv: [logrotate, --debug, --state, /dev/null, "${params.config}"]
    expect: "!result.stderr.contains('writable by group or others')"
    timeout: 30s
    fail_action: escalate
  - name: it_runs_through
    type: command
    argv: [logrotate, --state, "${params.state}", "${params.config}"]
    timeout: 2m
  - name: its_state_is_new
    type: file
    path: ${params.state}
    operation: stat
    expect: result.exists && result.age_seconds < 300

rollback:
  - name: put_the_state_back
    type: command
    argv: [mv, --no-clobber, "${params.state}.damaged", "${params.state}"]
    undoes: put_a_damaged_state_aside
    timeout_seconds: 10
