metadata:
  name: logind_restart
  version: "1.1.0"
  description: >
    Logins are slow or fail because systemd-logind does not answer: ssh sessions open only after 25
    seconds, "pam_systemd(sshd:session): Failed to create session: Connection timed out", "Failed to
    activate service 'org.freedesktop.login1': timed out", `loginctl` hangs. Restarts systemd-logind;
    open sessions stay.
  tags: [systemd, logind, login, dbus, session]
  impact: routine
  idempotent: true
  proof: proven
  services: [systemd-logind, logind]
  not_when:
    - wrong password or failed authentication
    - maximum number of sessions
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "pam_systemd.*failed to create session"
      - "(activate|activating) service '?org\\.freedesktop\\.login1"
      - "(loginctl|logind).*(no answer|timed out|time ?out|hang|not (respond|answer))"
      - "systemd-logind(\\.service)?\\b.*(failed with result|watchdog|state .?stop-sigterm)"
  max_route: execute
  scope: host
  max_duration: 3m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd-logind.service.html

diagnose:
  - name: logind_is_stopped_or_gone
    measures: true
    type: command
    argv: [ps, -C, systemd-logind, -o, "stat="]
    expect_exit: [0, 1]
    expect: "!result.stdout.matches('(?m)^[RS]')"
  - name: a_signal_holds_it_still
    type: command
    argv: [ps, -C, systemd-logind, -o, "stat="]
    expect_exit: [0, 1]
    expect: "result.stdout.startsWith('T') ? true : null"
    weight: decisive
  - name: it_lists_no_sessions
    type: command
    argv: [timeout, "1", loginctl, list-sessions, --no-legend, --no-pager]
    expect_exit: [1, 124]
    timeout: 3500ms
  - name: it_is_meant_to_run
    type: command
    argv: [systemctl, show, "--property=LoadState", --value, --, systemd-logind.service]
    expect: "result.stdout.trim() in ['masked', 'not-found'] ? false : null"
    reason: Many containers and small hosts do without it, and nothing there fails for that.
  - name: the_bus_itself_answers
    type: command
    argv: [busctl, --system, --timeout=3, call, org.freedesktop.DBus, /org/freedesktop/DBus, org.freedesktop.DBus, GetId]
    expect: result.stdout.startsWith('s ')
    timeout: 3500ms
    weight: weak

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
  - name: it_is_not_switched_off
    type: command
    argv: [systemctl, show, "--property=LoadState", --value, --, systemd-logind.service]
    expect: "!(result.stdout.trim() in ['masked', 'not-found'])"
    timeout_seconds: 10
    reason: What is masked or not there is meant to be down.
  - name: the_bus_answers
    type: command
    argv: [busctl, --system, --timeout=5, call, org.freedesktop.DBus, /org/freedesktop/DBus, org.freedesktop.DBus, GetId]
    expect: result.stdout.startsWith('s ')
    timeout_seconds: 10
    fail_action: escalate
    reason: If the bus hangs as well, logind is not the culprit.
  - name: logind_does_not_answer
    type: command
    argv: [timeout, "3", loginctl, list-sessions, --no-legend, --no-pager]
    expect_exit: [1, 124, 137]
    timeout_seconds: 10
    reason: While sessions can be listed nothing has to be restarted.

steps:
  - name: restart_it
    type: systemd_unit
    unit: systemd-logind.service
    operation: restart
    expect_state: active
    timeout_seconds: 120
    fail_action: escalate

verification:
  - name: it_runs
    type: systemd_unit
    unit: systemd-logind.service
    expect_state: active
    hold: 2s
  - name: sessions_can_be_listed
    type: command
    argv: [timeout, "5", loginctl, list-sessions, --no-legend, --no-pager]
    timeout_seconds: 10
    retries: 5
    retry_delay: 1s

no_rollback_reason: Sessions are kept below /run and read again by the new logind.
