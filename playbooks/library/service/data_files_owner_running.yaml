metadata:
  name: data_files_owner_running
  version: "2.0.0"
  alias_of: data_files_owner_repair
  summary: Return a running service's data directory to its user, and restart it only if needed.
  description: >
    A service runs, but can't save anything: its health check gets HTTP status 500 or 503, and it logs "attempt to write
    a readonly database", "Permission denied: '/var/lib/shop/…'", "EACCES" or "not writable", since its data were
    restored or copied as root. Gives files of root in its own data directory back to the user that the unit runs as; it
    is restarted only if it does not get well by itself. Contents are not touched.
  tags: [permissions, ownership, data-directory, chown, sqlite]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [read-only file system, permission denied for table, read-only transaction]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "write a read-?only database"
      - "permission denied([^ ]| [^f]|$)"
      - "(errno|errcode|error number):? 13\\b|eacces"
      - "(is )?not writable|must be writable"
  max_route: execute
  scope: service
  max_duration: 15m
  references:
    - https://www.sqlite.org/rescode.html#readonly_directory

parameters:
  while_running: { default: true }
  directory: { from: "service.?data_dir.orValue('/var/lib/' + service.name)" }
  refused: { obsolete: true }

diagnose:
  - name: application_runs_and_fails
    type: condition
    condition: >-
      facts.unit.is_active && !(has(facts.health) && facts.health.is_up) && !facts.service.names.exists(name,
      name.matches('^(postgres|mysql|redis|valkey|rabbitmq|nats|influx|prometheus)'))
    reason: These products have playbooks of their own.

pre_execution_checks:
  - name: still_running_and_failing
    type: condition
    condition: facts.unit.is_active && !(has(facts.health) && facts.health.is_up)
  - name: root_still_owns_files
    type: inspect
    source: files
    path: ${checks.data.items}
    depth: 24
    where: item.uid == 0 && item.type in ['file', 'directory'] && item.name != 'lost+found'
    first: 1
    expect: result.count > 0
    fail_action: escalate
  - name: no_file_is_meant_to_be_read_only
    type: inspect
    source: files
    path: ${checks.data.items}
    depth: 24
    where: item.type == 'file' && item.uid == 0 && item.gid != 0
    first: 5
    expect: result.count == 0
    timeout: 2m
    fail_action: escalate
    reason: Root has shared such a file with a group on purpose.
