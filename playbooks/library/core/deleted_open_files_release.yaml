metadata:
  name: deleted_open_files_release
  version: "2.0.0"
  summary: Empty deleted logs that are still open, and ask their writers to open new ones.
  description: >
    Disk usage percent is high and disk free bytes are low, but no file accounts for it: df shows the
    disk full, du does not find the space, because a log was deleted or rotated while a process still
    holds it open and writes to it; lsof lists it as "(deleted)". Lets the service reopen its logs by
    a reload and empties deleted log files through the handle that is still open; the process runs
    on.
  tags: [disk, deleted, open, files, lsof, space, logrotate]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the deleted files belong to a database that sorts or rebuilds a table
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: "node_filesystem_avail_bytes*", direction: below }
      - { metric: check.state, direction: above }
    logs:
      - "no space left on device"
      - "\\(deleted\\)"
      - "deleted (but |and )?(still )?(open|held)"
      - "(du|files) .*(less|differ|do(es)? not add up).*(df|used)"
  max_route: execute
  scope: host
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man5/proc_pid_fd.5.html
    - https://man7.org/linux/man-pages/man1/truncate.1.html

parameters:
  mount:
    type: text
    description: The file system that is full.
    from: incident.labels.mount
    default: /
    pattern: "/|(/[A-Za-z0-9_.@-]+)+"
  unit:
    type: text
    description: A unit to reload if it writes one of the logs.
    from: service.unit
    default: ""
    pattern: "([A-Za-z0-9_.@:-]+\\.service)?"
  logs: { obsolete: true }

target: { path: "${params.mount}", unit: "${params.unit}" }

# facts.deleted_files lists only logs that no process still has to read.
diagnose:
  - name: deleted_logs_take_the_space
    type: condition
    condition: facts.deleted_files.is_significant
    measures: true
    recheck: true
    weight: decisive

pre_execution_checks:
  - name: deleted_logs_are_open
    type: condition
    condition: size(facts.deleted_files.logs) > 0
    fail_action: escalate
    reason: Other deleted files may be in use, or may still be recovered. `facts.deleted_files.holds` lists them.
  - name: unit_may_reload
    type: service
    when: facts.?unit.?can_reload.orValue(false) && facts.deleted_files.logs.exists(l, l.unit == facts.unit.name)
    operation: test_config
    fail_action: warn

steps:
  - { name: empty_logs, type: file, operation: release, path: "${facts.deleted_files.logs.map(l, l.descriptor)}" }
  - name: reopen_rsyslog
    type: process
    when: facts.deleted_files.logs.exists(l, l.process == 'rsyslogd')
    match: { name: rsyslogd }
    operation: signal
    signal: HUP
    grace: 0s
    fail_action: warn
  - name: reopen_nginx
    type: process
    when: facts.deleted_files.logs.exists(l, l.process == 'nginx')
    match: { cmdline: "^nginx: master process " }
    operation: signal
    signal: USR1
    grace: 0s
    fail_action: warn
  - name: reload_unit
    type: service
    when: checks.?unit_may_reload.?valid.orValue(false)
    operation: reload
    fail_action: warn

verification:
  - use: disk_has_room
  - { name: service_responds, type: condition, when: has(facts.health), condition: facts.health.is_up, retries: 5 }

no_rollback_reason: The logs had been deleted, and would have been lost when their writers closed them.
