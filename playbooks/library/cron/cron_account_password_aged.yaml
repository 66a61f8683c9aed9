metadata:
  name: cron_account_password_aged
  version: "2.0.0"
  summary: Turn off password aging for an account that has no password and whose cron jobs it blocks.
  description: >
    The jobs of one user are no longer run by cron while those of others are: "pam_unix(cron:account): expired
    password for user reports (password aged)", "FAILED to authorize user with PAM (Authentication token is no longer
    valid; new one required)", and what the jobs write gets old. The account of a program has no password at all, yet
    a rule for people's passwords says that it is to be changed every few weeks. Takes that rule from the account,
    which nobody can log in to by a password, and cron runs the jobs when they are due.
  tags: [cron, pam, password, expired, aged, account, chage]
  impact: change
  idempotent: true
  proof: proven
  services: [cron, crond]
  not_when: [account has expired, the cron daemon is down]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "expired password for user"
      - "failed to authorize user with PAM"
      - "authentication token is no longer valid"
      - "cron (writes|runs|makes) it every"
      - "\\b(s|secs?|seconds|m|mins?|minutes|h|hrs?|hours|d|days) old\\b"
      - "\\b(stale|outdated|out of date|too old|not (updated|refreshed|renewed)|overdue)\\b"
  max_route: execute
  scope: host
  max_duration: 15m
  references:
    - https://man7.org/linux/man-pages/man1/chage.1.html
    - https://man7.org/linux/man-pages/man8/pam_unix.8.html

parameters:
  aged: { obsolete: true }

diagnose:
  - name: cron_reports_aged_password
    type: command
    argv: [journalctl, -t, CRON, -t, CROND, -t, cron, -t, crond, --since=-1d, --lines=1, --output=cat, --quiet,
      "--grep=expired password for user .*password aged"]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    timeout: 3500ms
  - name: account_without_password_ages
    type: inspect
    source: lines
    path: /etc/shadow
    pattern: '^[\w-]+:[!*]{1,2}:[1-9]\d*:\d*:\d{1,4}:'
    select: item.number
    expect: result.count > 0

pre_execution_checks:
  - use: severity_warrants_action
  - name: messages
    type: command
    argv: [journalctl, -t, CRON, -t, CROND, -t, cron, -t, crond, --since=-1d, --lines=100, --output=cat, --quiet,
      "--grep=expired password for user .*password aged"]
    fail_action: escalate
  - { name: now, type: command, argv: [date, +%s] }
  - name: account
    type: inspect
    source: lines
    path: /etc/shadow
    # The name, no password hash, the day of the last change, the maximum age, and no expiry date.
    pattern: '^([a-z_][a-z0-9_-]*):[!*]{1,2}:([1-9]\d*):\d*:(\d+):\d*:\d*::'
    where: >-
      checks.messages.stdout.contains('for user ' + item.groups[0] + ' (password aged)') &&
      int(item.groups[1]) + int(item.groups[2]) < int(checks.now.stdout.trim()) / 86400
    select: "{'name': item.groups[0], 'max_days': item.groups[2]}"
    expect: result.count == 1
    fail_action: escalate
    reason: An account that has a password, was locked or is set to expire is left to an operator.

steps:
  - { name: disable_aging, type: command, argv: [chage, --maxdays, "-1", "${checks.account.items[0].name}"] }

verification:
  - name: aging_is_disabled
    type: command
    argv: [chage, --list, "${checks.account.items[0].name}"]
    env: { LC_ALL: C }
    expect: result.stdout.matches('Password expires\\s*:\\snever')
  - use: cron_check_passes

rollback:
  - name: restore_aging
    type: command
    undoes: disable_aging
    argv: [chage, --maxdays, "${checks.account.items[0].max_days}", "${checks.account.items[0].name}"]
