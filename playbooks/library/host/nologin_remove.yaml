metadata:
  name: nologin_remove
  version: "2.0.0"
  summary: Move aside a /run/nologin that the boot left behind.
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
  - name: nologin_is_from_boot
    type: inspect
    measures: true
    source: lines
    path: /run/nologin
    pattern: System is booting up
    expect: result.count > 0
  - name: boot_has_finished
    type: systemd_unit
    unit: systemd-user-sessions.service
    expect: "result.active_state == 'active' ? null : false"

pre_execution_checks:
  - use: severity_warrants_action
  - name: nologin_is_still_from_boot
    type: inspect
    source: lines
    path: /run/nologin
    pattern: System is booting up
    expect: result.count > 0
    fail_action: escalate
    reason: This is systemd's text. A file with another text was written by an operator.
  - name: logins_should_be_open
    type: systemd_unit
    unit: systemd-user-sessions.service
    expect_state: active
    fail_action: escalate
    reason: Otherwise the host really is booting or shutting down.
  - name: no_shutdown_is_scheduled
    type: inspect
    source: files
    path: /run/systemd/shutdown/scheduled
    expect: result.count == 0
    fail_action: escalate

steps:
  - { name: open_logins, type: file, operation: move_aside, path: /run/nologin }

verification:
  - { name: nologin_is_gone, type: inspect, source: files, path: /run/nologin, expect: result.count == 0, hold: 2s }
