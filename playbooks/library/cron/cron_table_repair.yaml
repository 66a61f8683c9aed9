metadata:
  name: cron_table_repair
  version: "2.0.0"
  summary: Correct the mode or the missing final line break of a table that cron ignores.
  description: >
    Cron ignores a table of /etc/cron.d since it was deployed, and its jobs do not run any more while others do:
    "INSECURE MODE (group/other writable) (/etc/cron.d/report)", "Missing newline before EOF, this crontab file will
    be ignored", what the job writes is too old; or those of a user since his table was restored: "INSECURE MODE (mode
    0600 expected)". Takes the group's right to write away from tables of root and that to read from those of users,
    ends their last line, and checks that cron takes them.
  tags: [cron, crontab, permissions, deploy, chmod]
  impact: change
  idempotent: true
  proof: proven
  services: [cron, crond]
  not_when: [the cron daemon is down, the job exits with an error]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "insecure mode \\(group/other writable\\)"
      - "missing newline before EOF"
      - "crontab file will be ignored"
      - "cron (writes|runs|makes) it every"
      - "\\b(s|secs?|seconds|m|mins?|minutes|h|hrs?|hours|d|days) old\\b"
      - "\\b(stale|outdated|out of date|too old|not (updated|refreshed|renewed)|overdue)\\b"
  max_route: execute
  scope: host
  max_duration: 15m
  references:
    - https://manpages.debian.org/cron.8
    - https://man7.org/linux/man-pages/man5/crontab.5.html

diagnose:
  - { use: refused_cron_tables, name: table_is_refused }
  - name: cron_reports_it
    type: command
    argv: [journalctl, -t, CRON, -t, cron, -t, crond, --since=-2d, --lines=1, --output=cat, --quiet,
      "--grep=INSECURE MODE|crontab file will be ignored"]
    expect_exit: [0, 1]
    expect: "result.stdout != '' ? true : null"
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - { use: refused_cron_tables, name: refused }
  - name: tables
    type: value
    values:
      system: checks.refused.items.filter(t, t.path.startsWith('/etc/'))
      user: checks.refused.items.filter(t, t.path.startsWith('/var/'))
      unterminated: checks.refused.items.filter(t, !t.is_terminated).map(t, t.path)
  - name: only_the_owner_could_write
    type: condition
    condition: >-
      checks.tables.system.all(t, t.owners == 'root:root' && t.permissions.matches('-.$')) &&
      checks.tables.user.all(t, t.permissions.matches('^.{4}-..-.$'))
    fail_action: escalate
    reason: Another user may have added a job. An operator must read the table first.

steps:
  - name: protect_system_tables
    type: file
    operation: mode
    mode: g-w
    path: "${checks.tables.system.map(t, t.path)}"
  - name: protect_user_tables
    type: file
    operation: mode
    mode: "0600"
    path: "${checks.tables.user.map(t, t.path)}"
  - name: end_last_line
    type: file
    operation: replace
    path: ${checks.tables.unterminated}
    pattern: '[^\n]\z'
    replacement: '\0\n'
  - name: make_cron_reread
    type: command
    argv: [touch, --no-create, /etc/cron.d, /etc/crontab, /var/spool/cron/crontabs]
    reason: cron watches the modification time, which a new mode does not change.

verification:
  - use: cron_check_passes

no_rollback_reason: Hale undoes the changes to the tables. Only their modification time stays.
