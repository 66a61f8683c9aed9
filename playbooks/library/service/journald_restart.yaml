metadata:
  name: journald_restart
  version: "1.3.0"
  description: >
    The journal takes no more messages: systemd-journald hangs or has died, `journalctl` shows
    nothing new, `logger` and services block or lose lines when they log, "Failed to send stream
    message", "Failed to write entry, ignoring", "systemd-journald.service: Watchdog timeout",
    /run/systemd/journal/socket is full. Restarts systemd-journald; services keep their log streams.
  tags: [systemd, journald, journal, logging]
  impact: routine
  idempotent: true
  proof: proven
  services: [systemd-journald, journald, journal]
  not_when:
    - no space left on device
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "systemd-journald(\\.service)?.*(watchdog timeout|failed|hung|stopped|unresponsive|not responding)"
      - "journal.*(takes no|does not take|accepts no|no new) (message|entr)"
      - "failed to (send stream message|write entry|open system journal)"
      - "(journald|journal) .*(hang|not (respond|answer|writ))"
  max_route: execute
  scope: host
  max_duration: 3m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd-journald.service.html

diagnose:
  - name: programs_find_its_socket
    type: command
    argv: [find, /proc/1/root/dev/log, -maxdepth, "0"]
    expect_exit: [0, 1]
    expect: "result.exit == 1 ? false : null"
    reason: Where the link to it is gone, it has to be put back, and nothing restarted.
  - name: journald_is_stopped_or_gone
    measures: true
    type: command
    argv: [ps, -C, systemd-journal, -o, "stat="]
    expect_exit: [0, 1]
    expect: "!result.stdout.matches('(?m)^[RS]')"
  - name: a_signal_holds_it_still
    type: command
    argv: [ps, -C, systemd-journal, -o, "stat="]
    expect_exit: [0, 1]
    expect: "result.stdout.startsWith('T') ? true : null"
    weight: decisive
  - name: it_can_not_write_a_sync
    type: command
    argv: [timeout, "2", journalctl, --sync]
    expect_exit: [1, 124]
    timeout: 3500ms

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
  - name: the_journal_has_room
    type: command
    argv: [df, --output=avail, /run]
    expect: "!result.stdout.matches('(?m)^ *0$')"
    timeout_seconds: 10
    fail_action: escalate
    reason: A journal without room needs room, not a restart.
  - name: it_does_not_work
    type: command
    argv: [ps, -C, systemd-journal, -o, "stat="]
    expect_exit: [0, 1]
    expect: "!result.stdout.matches('(?m)^[RS]')"
    timeout_seconds: 10
    fail_action: escalate
    reason: While it runs and sleeps as usual the lines are lost elsewhere.

steps:
  - name: restart_it
    type: systemd_unit
    unit: systemd-journald.service
    operation: restart
    expect_state: active
    timeout_seconds: 120
    fail_action: escalate

verification:
  - name: it_runs
    type: systemd_unit
    unit: systemd-journald.service
    expect_state: active
    hold: 2s
  - name: a_line_is_taken
    type: command
    argv: [logger, --tag, hale, "journal verified for ${incident.id}"]
    timeout_seconds: 10
    retries: 3
  - name: a_line_is_found_again
    type: command
    argv: [journalctl, --since=-2min, --output=cat, --quiet, --no-pager, --identifier=hale]
    expect: result.stdout.contains('journal verified')
    timeout_seconds: 20
    retries: 5
    retry_delay: 1s

no_rollback_reason: journald hands its open streams to its successor; there is nothing to undo.
