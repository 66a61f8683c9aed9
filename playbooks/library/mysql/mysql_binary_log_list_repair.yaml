metadata:
  name: mysql_binary_log_list_repair
  version: "2.0.0"
  summary: Remove deleted binary logs from their index, and start MySQL or MariaDB.
  description: >
    MySQL or MariaDB does not start any more since somebody deleted its binary logs by hand, with rm, to make room:
    "File './mysql-bin.000012' not found (Errcode: 2 "No such file or directory")", "Failed to open log", "Could not
    open log file", "Can't init tc log", "Aborting". Their list, mysql-bin.index, still names them. Takes out of the
    list what is gone, keeps the numbers going on, and starts the server. Tables are not touched.
  tags: [mysql, mariadb, binlog, index, deleted]
  impact: change
  idempotent: true
  services: [mysql, mariadb]
  aliases: [percona]
  not_when:
    - permission denied
    - no space left on device
    - the relay log of a replica is damaged
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: mysql_up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
    logs:
      - "can't init tc log"
      - "file '[^']*[.][0-9<*>]+' not found .*(errcode: 2\\b|no such file)"
      - "failed to open log .*errno 2\\b"
      - "can't connect to (local |MySQL |MariaDB )?(server|MySQL|MariaDB)"
      - "unit (mysql|mariadb).* failed"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 12m
  references:
    - https://mariadb.com/kb/en/using-and-maintaining-the-binary-log/
    - https://dev.mysql.com/doc/refman/8.4/en/purge-binary-logs.html

parameters:
  owner: { type: text, from: service.user, default: mysql, pattern: "[a-z_][a-z0-9_-]*", description: The server user. }
  where_they_are: { obsolete: true }
  what_is_gone: { obsolete: true }
  what_is_there: { obsolete: true }

diagnose:
  - name: binary_log_is_missing
    type: condition
    when: has(facts.unit)
    condition: >-
      facts.log.lines.exists(line, line.matches('(?i)[.][0-9]{6,}. not found .errcode: 2\\b')) &&
      facts.log.lines.exists(line, line.contains("Can't init tc log"))
  - name: server_is_down
    type: condition
    when: has(facts.unit)
    condition: facts.unit.active_state in ['failed', 'inactive'] || facts.unit.sub_state.startsWith('auto-restart')

pre_execution_checks:
  - use: severity_warrants_action
  - name: is_default_instance
    type: condition
    condition: service.?unit.orValue('') in ['mariadb.service', 'mysql.service', 'mysqld.service']
    fail_action: escalate
    reason: The options of another instance are unknown.
  - name: unit_has_failed
    type: condition
    condition: facts.unit.is_failed || facts.unit.sub_state.startsWith('auto-restart')
    retries: 5
  - { name: may_start, type: systemd_unit, unit: "${service.unit}", operation: may_start, fail_action: escalate }
  - use: mysql_binary_log_index
    with: { owner: "${params.owner}" }
  - name: newest_log_is_missing
    type: condition
    condition: "!(checks.index.newest.basename() in checks.log_files.items)"
    fail_action: escalate
  - name: shutdown_was_clean
    type: inspect
    source: files
    path: ${checks.directories.logs}/*.state
    where: item.type == 'file' && item.owner == params.owner
    expect: result.count > 0
    fail_action: escalate
    reason: After a crash, only the deleted logs had the last GTID. The server would reuse GTIDs, which replicas skip.
  - name: files_are_not_in_use
    type: inspect
    source: open_files
    where: item.path.startsWith(checks.directories.data + '/') || item.path.startsWith(checks.directories.logs + '/')
    expect: result.count == 0
    fail_action: escalate
    reason: An operator may be restoring the logs.
  - name: remaining_logs
    type: inspect
    source: list
    items: ${checks.index_entries.items}
    where: item.basename() in checks.log_files.items
    select: item + '\n'
  - name: placeholder
    type: value
    verified: The index only chooses an unused, numbered name in the directory that the server's options name.
    values:
      path: checks.directories.logs + '/' + checks.index.newest.basename()

steps:
  - name: create_placeholder
    type: file
    operation: write
    path: ${checks.placeholder.path}
    content: ""
    owner: "${params.owner}:"
    mode: "0660"
    reason: The next log is numbered after the highest file. If it began at 1 again, replicas would read the wrong one.
  - name: rewrite_index
    type: file
    operation: write
    path: ${checks.index.path}
    content: ${checks.remaining_logs.items.join('')}
  - { name: start, type: service, operation: start, timeout: 5m }
  - name: empty_placeholder
    type: inspect
    source: files
    path: ${checks.placeholder.path}
    where: item.type == 'file' && item.size_bytes == 0
    select: item.path
    fail_action: escalate
    reason: A file with content is a real binary log and must be kept.
  - name: remove_placeholder
    type: file
    when: steps.empty_placeholder.count == 1
    operation: delete
    path: ${checks.placeholder.path}
    fail_action: warn

verification:
  - name: server_responds
    type: condition
    condition: facts.mysql.responds
    retries: 30
    fail_action: escalate
    reason: Once the server has started, it has added a log to the index, so the old index must not be restored.
  - { use: service_is_healthy, fail_action: escalate }

no_rollback_reason: Hale restores the index if the start fails. A server that has started needs the new index.
