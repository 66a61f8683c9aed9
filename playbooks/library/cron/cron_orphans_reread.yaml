metadata:
  name: cron_orphans_reread
  version: "1.0.0"
  description: >
    Cron ignores the crontabs of users that exist: "(reports) ORPHAN (no passwd entry)", their jobs are
    not run since the last boot while those of others are. It was started before the directory service
    (LDAP, sssd, winbind) knew them, and does not look again. Starts the cron daemon again, which leaves
    jobs at work alone.
  tags: [cron, crontab, orphan, users, ldap, sssd]
  impact: routine
  idempotent: true
  proof: proven
  services: [cron, crond, cronie]
  not_when:
    - the user was deleted
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "\\borphan \\(no passwd entry\\)"
      - "cron.*(no passwd entry|unknown user|no such user)"
  max_route: execute
  scope: service
  max_duration: 3m
  references:
    - https://manpages.debian.org/cron.8

parameters:
  unit:
    type: text
    description: Its unit; cron.service on Debian, crond.service elsewhere.
    from: service.unit
    default: cron.service
    pattern: "crond?\\.service"

diagnose:
  # The last word of the daemon about itself: it tells of orphans after it has told that it began.
  - name: it_took_some_for_orphans
    type: command
    argv: [journalctl, --quiet, --boot, --output=cat, "--unit=${params.unit}", "--grep=ORPHAN|pidfile fd|STARTUP", --lines=1]
    expect_exit: [0, 1]
    expect: result.stdout.contains('ORPHAN')
    timeout: 3500ms
  - name: their_users_are_known
    type: command
    argv: [find, /var/spool/cron, -maxdepth, "2", -type, f, -nouser, -print]
    expect: "result.stdout == '' ? null : false"
    reason: A table whose user is gone is an orphan.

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
  - name: there_are_orphans
    type: command
    argv: [journalctl, --quiet, --boot, --output=cat, "--unit=${params.unit}", "--grep=ORPHAN|pidfile fd|STARTUP", --lines=1]
    expect_exit: [0, 1]
    expect: result.stdout.contains('ORPHAN')
    timeout_seconds: 20
    fail_action: escalate
  - name: every_user_is_known
    type: command
    argv: [find, /var/spool/cron, -maxdepth, "2", -type, f, -nouser, -print]
    expect: result.stdout == ''
    timeout_seconds: 20
    fail_action: escalate
    reason: While the directory service is away, or for a user that was deleted, it would find the same.
  - name: jobs_outlive_it
    type: command
    argv: [systemctl, show, --property=KillMode, --value, "${params.unit}"]
    expect: result.stdout.trim() in ['process', 'none']
    timeout_seconds: 5
    fail_action: escalate
    reason: Otherwise the jobs that run would end with the daemon.

steps:
  - name: start_it_again
    type: systemd_unit
    unit: ${params.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 60
    fail_action: escalate

verification:
  - name: it_stays_active
    type: systemd_unit
    unit: ${params.unit}
    expect_state: active
    retries: 5
    hold: 2s
  - name: none_is_an_orphan
    type: command
    argv: [journalctl, --quiet, --boot, --output=cat, "--unit=${params.unit}", "--grep=ORPHAN|pidfile fd|STARTUP", --lines=1]
    expect_exit: [0, 1]
    expect: "!result.stdout.contains('ORPHAN')"
    timeout_seconds: 20

no_rollback_reason: A daemon that was started again reads what it would have read at boot.
