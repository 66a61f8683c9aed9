metadata:
  name: log_socket_restore
  version: "2.0.0"
  summary: Restore the link from /dev/log to the journal's socket.
  description: >
    No program can log any more, because /dev/log was deleted: "socket /dev/log: No such file or directory", "Unix
    syslog delivery error", log messages do not arrive although the log daemon runs. Puts the link to the journal's
    socket back.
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

diagnose:
  - name: link_is_missing
    type: inspect
    source: files
    path: [/dev/log, /run/systemd/journal/dev-log]
    select: item.name
    expect: result.items == ['dev-log']
    measures: true

pre_execution_checks:
  - use: severity_warrants_action
  - name: still_missing
    type: inspect
    source: files
    path: [/dev/log, /run/systemd/journal/dev-log]
    select: item.name
    expect: result.items == ['dev-log']

steps:
  - name: create_link
    type: command
    argv: [ln, --symbolic, --no-target-directory, /run/systemd/journal/dev-log, /dev/log]

verification:
  - name: socket_accepts_message
    type: command
    argv: [logger, --socket, /dev/log, --tag, hale, /dev/log was restored]
    retries: 2

rollback:
  - name: remove_link
    type: command
    when: steps.?create_link.?exit.orValue(1) == 0
    undoes: create_link
    argv: [rm, /dev/log]
