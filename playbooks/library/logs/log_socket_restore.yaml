metadata:
  name: log_socket_restore
  version: "1.0.1"
  description: >
    No program can log any more, because /dev/log was deleted: "socket /dev/log: No such file or
    directory", "Unix syslog delivery error", log messages do not arrive although the log daemon runs.
    Puts the link to the journal's socket back.
  tags: [log, syslog, socket, logger]
  impact: change
  idempotent: true
  proof: proven
  services: []
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "/dev/log\\b.{0,40}no such file or directory"
      - "(unix syslog delivery error|no such file or directory).{0,60}/dev/log"
  max_route: execute
  scope: host
  max_duration: 3m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd-journald.service.html

parameters: {}

diagnose:
  - name: nobody_finds_where_to_log
    measures: true
    type: command
    argv: [nsenter, --target, "1", --mount, --, find, /dev/log, /run/systemd/journal/dev-log, -maxdepth, "0"]
    expect_exit: [0, 1]
    expect: "result.stdout.trim() == '/run/systemd/journal/dev-log'"
    timeout: 3500ms
    reason: The socket is there, and the link to it is not.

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
  - name: the_link_is_gone
    type: command
    argv: [nsenter, --target, "1", --mount, --, find, /dev/log, /run/systemd/journal/dev-log, -maxdepth, "0"]
    expect_exit: [0, 1]
    expect: "result.stdout.trim() == '/run/systemd/journal/dev-log'"
    timeout_seconds: 5

steps:
  - name: put_it_back
    type: command
    argv: [nsenter, --target, "1", --mount, --, ln, --symbolic, --no-target-directory, /run/systemd/journal/dev-log, /dev/log]
    timeout_seconds: 5
    fail_action: escalate

verification:
  - name: it_takes_a_message
    type: command
    argv: [nsenter, --target, "1", --mount, --, logger, --socket, /dev/log, --tag, hale, /dev/log is back]
    timeout_seconds: 5
    retries: 2
    hold: 1s

no_rollback_reason: It is as systemd makes it at each boot.
