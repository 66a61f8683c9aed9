metadata:
  name: nologin_remove
  version: "1.0.0"
  description: >
    Nobody but root can log in although the host has long been up: "System is booting up. Unprivileged
    users are not permitted to log in yet", ssh and login refuse every user, pam_nologin denies access.
    /run/nologin was left behind by the boot, or made anew by systemd-tmpfiles --boot. Removes that
    file, as the end of the boot does; one that an administrator wrote stays.
  tags: [login, ssh, nologin, pam, boot]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the host is shutting down
    - logins were closed for maintenance
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "system is booting up"
      - "unprivileged users are not permitted to log in"
      - "pam_nologin"
  max_route: execute
  scope: host
  max_duration: 3m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd-user-sessions.service.html
    - https://man7.org/linux/man-pages/man8/pam_nologin.8.html

diagnose:
  - name: the_boot_has_closed_logins
    measures: true
    type: command
    argv: [grep, -s, "System is booting up", /run/nologin]
    expect_exit: [0, 1, 2]
    expect: result.exit == 0
    reason: systemd's own words; an administrator has others.
  - name: the_boot_is_over
    type: systemd_unit
    unit: systemd-user-sessions.service
    expect: "result.active_state == 'active' ? null : false"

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
  - name: it_is_that_of_the_boot
    type: command
    argv: [grep, -s, "System is booting up", /run/nologin]
    timeout_seconds: 5
    fail_action: escalate
    reason: Who wrote one by hand wants nobody to log in.
  - name: logins_were_open_before
    type: systemd_unit
    unit: systemd-user-sessions.service
    expect_state: active
    fail_action: escalate
    reason: Until then the host is really booting, or going down.
  - name: no_shutdown_is_planned
    type: command
    argv: [test, -e, /run/systemd/shutdown/scheduled]
    expect_exit: 1
    timeout_seconds: 5
    fail_action: escalate

steps:
  - name: open_logins
    type: command
    argv: [rm, --force, /run/nologin]
    timeout_seconds: 5
    fail_action: escalate

verification:
  - name: logins_are_open
    type: command
    argv: [test, -e, /run/nologin]
    expect_exit: 1
    timeout_seconds: 5
    hold: 2s

no_rollback_reason: The file says that the host is booting, and it is not.
