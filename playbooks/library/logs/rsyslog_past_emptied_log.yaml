metadata:
  name: rsyslog_past_emptied_log
  version: "2.0.0"
  summary: Reset rsyslog's position in a truncated log, so that it reads the log from the start.
  description: >
    rsyslog ships nothing more of a log that was emptied: since logrotate turned it with `copytruncate` no log line
    has reached the log server, while rsyslog runs without an error. It waits at the place that it had reached in the
    file, beyond the new end, and a restart has it wait there again. Stops it, puts aside what it noted of that file,
    and starts it, so that it reads the file from its beginning.
  tags: [logs, rsyslog, imfile, logrotate, copytruncate]
  impact: change
  idempotent: true
  proof: proven
  services: [rsyslog]
  not_when: [the log server is down, the disk of the logs is full]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
      - { metric: health.up, direction: below }
    logs:
      - "\\b(no|nothing|not|none|never)\\b.*\\b(log|logs|lines?|messages?|entries)\\b.*\\b(reach(ed)?|arriv(ed|es)?|shipped|forwarded|collected|ingested|received)\\b"
      - "\\b(no|nothing|not|none|never)\\b.*\\b(shipped|forwarded|collected|ingested)\\b"
      - "\\b(ship(per|ping)?|forward(er|ing)?|collector)\\b.*\\b(behind|lag(s|ging)?|backlog|stuck|stalled|stale|old|late|delayed)\\b"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.rsyslog.com/doc/configuration/modules/imfile.html#reopenontruncate

diagnose:
  - name: follows_files
    type: inspect
    source: files
    path: /var/{spool,lib}/rsyslog/imfile-state:*
    first: 1
    expect: result.count > 0 && has(service.unit)
  - name: forwarding_works
    type: condition
    condition: >-
      has(facts.rsyslog) && !facts.rsyslog.is_suspended && !facts.rsyslog.has_damaged_queue &&
      facts.rsyslog.deleted_sockets == [] && facts.rsyslog.destinations.unavailable == []
  - name: nothing_is_stuck
    type: condition
    condition: >-
      has(facts.process) && !facts.service.is_suspended && facts.open_logs.stale_reads == [] &&
      facts.process.peers.all(peer, peer.unsent_bytes == 0)
  - name: logs_are_truncated
    type: inspect
    source: lines
    path: [/etc/logrotate.conf, /etc/logrotate.d/*]
    pattern: '^\s*copytruncate\b'
    expect: "result.count > 0 ? true : null"

pre_execution_checks:
  - use: severity_warrants_action
  - use: check_still_fails
  - use: rsyslog_may_stop
  # One line for each open file: descriptor, size and inode.
  - name: open_files
    type: command
    argv: [find, -L, "/proc/${facts.unit.main_pid}/fd", -maxdepth, "1", -type, f, -printf, "%f %s %i\n"]
    fail_action: escalate
  - name: read_positions
    type: inspect
    source: files
    path: /proc/${facts.unit.main_pid}/fdinfo/*
    where: item.text.matches('flags:\\s+\\d*0\\n')
    select: "{'descriptor': item.name, 'position': int(item.text.capture('pos:\\\\s+(\\\\d+)'))}"
    fail_action: escalate
  - name: truncated
    type: inspect
    source: list
    items: ${checks.open_files.stdout.lines()}
    where: checks.read_positions.items.exists(p, p.descriptor == item.words()[0] && p.position > int(item.words()[1]))
    select: item.words()[2]
    expect: size(result.items.distinct()) == 1
    fail_action: escalate
    reason: rsyslog must be beyond the end of exactly one file.

steps:
  - name: stop
    type: command
    argv: [systemctl, stop, syslog.socket, "${service.unit}"]
    timeout: 90s
    reason: The socket would start it again. The journal keeps new messages meanwhile.
  - name: state_files
    type: inspect
    source: files
    path: /var/{spool,lib}/rsyslog/imfile-state:*
    pattern: 'state:${checks.truncated.items[0]}(:\w+)?$'
    # rsyslog chooses the final name when it stops, so no approval request can list the file.
    where: steps.stop.exit == 0
    select: item.path
    expect: result.count > 0
  - { name: move_state_aside, type: file, operation: move_aside, path: "${steps.state_files.items}" }
  - { name: start, type: service, operation: start, timeout: 60s }

verification:
  - use: service_is_healthy
  - use: check_passes

rollback:
  - { name: start_again, type: service, operation: start, undoes: stop, timeout: 60s }
