metadata:
  name: redis_save_overdue
  version: "2.0.0"
  summary: Make Redis save a snapshot or rewrite its append-only file, and keep the old snapshot.
  description: >
    The last RDB snapshot of Redis is too old and unsaved changes pile up, or its last AOF rewrite did not succeed,
    while it takes writes as usual. Saves or rewrites in the background, where memory and disk have room for it. Its
    save schedule is left as it is.
  tags: [redis, persistence, snapshot, bgsave, aof, stale]
  impact: change
  idempotent: true
  services: [redis, valkey]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
      - { metric: redis_rdb_changes_since_last_save, direction: above }
    logs:
      - "(redis|rdb).*(snapshot|save).*(old|ago)"
      - "changes.since.(the )?last.save|unsaved changes"
      - "aof_last_bgrewrite_status|aof rewrite.*(fail|err)"
  max_route: execute
  scope: service
  max_duration: 20m
  proof: proven
  references: [https://redis.io/docs/latest/commands/bgsave/]

parameters:
  connect: { type: text_list, from: service.redis_connect, default: [], description: The options of redis-cli. }
  unsaved_changes: { type: integer, default: 10000, min: 1, description: The number of changes that needs a snapshot. }
  unsaved_seconds: { type: duration, default: 1h, min: 1, description: The age at which a snapshot is outdated. }
  reported: { type: boolean, default: false, description: Whether to save any change regardless of limits and checks. }

target: { redis_connect: "${params.connect}" }
diagnose:
  - name: check_is_about_persistence
    type: condition
    condition: >-
      params.reported || incident.events.exists(e,
      e.kind == 'check_failed' && e.message.matches('(?i)snapshot|rdb|save|dump|persist|aof|rewrite')) ? null : false
  - name: save_is_overdue
    type: redis_command
    argv: [INFO, persistence]
    expect: >-
      result.info.rdb_last_bgsave_status == 'ok' &&
      (result.info.rdb_changes_since_last_save > 0 || result.info.aof_last_bgrewrite_status == 'err')
  - use: redis_is_ready

pre_execution_checks:
  - use: severity_warrants_action
  - name: save_is_requested
    type: condition
    condition: >-
      params.reported || incident.events.exists(e,
      e.kind == 'check_failed' && e.message.matches('(?i)snapshot|rdb|save|dump|persist|aof|rewrite'))
    reason: A server whose snapshots no check watches may be a cache that is not meant to save.
  - { name: server, type: redis_command, argv: [INFO, all], fail_action: escalate }
  - name: state
    type: value
    values:
      rewrite: checks.server.info.aof_last_bgrewrite_status == 'err'
      is_due: result.rewrite || checks.server.info.rdb_changes_since_last_save > 0
      is_healthy: checks.server.info.rdb_last_bgsave_status == 'ok' && checks.server.info.aof_last_write_status == 'ok'
      is_idle: "['loading', 'rdb_bgsave_in_progress', 'aof_rewrite_in_progress'].all(f, checks.server.info[f] == 0)"
    expect: result.is_due && result.is_healthy && result.is_idle
  - name: limit_is_exceeded
    type: value
    values:
      changes: checks.server.info.rdb_changes_since_last_save
      age: checks.server.info.?server_time_usec.orValue(0) / 1000000 - checks.server.info.rdb_last_save_time
    expect: >-
      params.reported || checks.state.rewrite ||
      result.changes >= params.unsaved_changes || result.age >= params.unsaved_seconds
    fail_action: escalate
    reason: The snapshot is within `unsaved_changes` and `unsaved_seconds`.
  - name: was_not_flushed
    type: condition
    condition: >-
      facts.redis.info.keys > 0 &&
      !has(checks.server.info.cmdstat_flushall) && !has(checks.server.info.cmdstat_flushdb)
    fail_action: escalate
    reason: After a flush, the files may be the last copy of the data.
  - name: runs_in_the_unit
    type: condition
    condition: has(facts.unit) && checks.server.info.process_id in facts.service.pids
    fail_action: escalate
    reason: The checks of memory and disk need the local server's `unit`.
  - { use: redis_has_memory_for_a_save, with: { bytes: "${checks.server.info.used_memory}" } }
  - name: settings
    type: redis_command
    argv: [CONFIG, GET, "d*"]
    expect: result.config.dbfilename.matches('^[A-Za-z0-9_.@:-]+$')
    fail_action: escalate
  - name: directory
    type: inspect
    source: files
    path: ${checks.settings.config.dir}
    expect: result.items[0].uid != 0 && result.items[0].permissions.startsWith('rwx')
    fail_action: escalate
    reason: After a failed save, Redis refuses writes.
  - name: disk_has_room_for_a_save
    type: file
    path: ${checks.settings.config.dir}/*
    expect: "!result.read_only && result.free_bytes > checks.server.info.used_memory"
    fail_action: escalate
  - name: snapshots
    type: inspect
    source: files
    path: ${checks.settings.config.dir}/${checks.settings.config.dbfilename}*
    select: item.name
    expect: size(result.items.filter(name, name.contains('.before-'))) < 3
    fail_action: escalate
    reason: More old snapshots would fill the disk, and only an operator knows which can be deleted.

steps:
  - name: keep_old_snapshot
    type: command
    when: >-
      checks.settings.config.dbfilename in checks.snapshots.items &&
      !checks.snapshots.items.exists(name, name.endsWith(incident.id))
    cwd: ${checks.settings.config.dir}
    argv: [runuser, -u, "${checks.directory.items[0].owner}", --, ln, -T, --, "${checks.settings.config.dbfilename}",
      "${checks.settings.config.dbfilename}.before-${incident.id}"]
    reason: The unsaved changes may be keys that were deleted by mistake.
  - { name: save, type: redis_command, when: "!checks.state.rewrite", writes: true, argv: [BGSAVE] }
  - { name: rewrite, type: redis_command, when: checks.state.rewrite, writes: true, argv: [BGREWRITEAOF] }

verification:
  - use: redis_save_succeeds
  - name: rewrite_has_succeeded
    type: redis_command
    argv: [INFO, persistence]
    expect: result.info.aof_last_bgrewrite_status == 'ok'
  - use: check_passes

no_rollback_reason: Redis replaces a file only with a complete, newer one. The old snapshot is kept beside it.
