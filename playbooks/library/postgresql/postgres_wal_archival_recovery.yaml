metadata:
  name: postgres_wal_archival_recovery
  version: "2.0.0"
  summary: Repair PostgreSQL's WAL archive directory and make the archiver retry.
  description: >
    PostgreSQL WAL archiving fails: archive_command returns an error, "archive command failed with exit code",
    archiver failures rise, WAL segment files pile up in pg_wal and the database volume fills until the server panics
    with "No space left on device". Brings a configured archive destination back, lets the archiver try again at once, and
    checks that segments are archived and can be recycled. Never deletes a WAL file.
  tags: [postgresql, wal, archive, backup, disk]
  impact: change
  idempotent: true
  proof: proven
  services: [postgresql]
  not_when: [WAL is kept by an inactive replication slot, WAL grows because of a bulk load while archiving works]
  signature:
    series:
      - { metric: database.wal_size_bytes, direction: above }
      - { metric: database.archiver_failures, direction: above }
      - { metric: "pg_stat_archiver_failed_count*", direction: above }
      - { metric: system.disk_usage_percent, direction: above }
    events: [{ kind: wal_archiving_failed }]
    logs:
      - "archive command failed with exit code"
      - "archiving write-ahead log file .* failed too many times"
      - "failed archive command was"
      - "could not write to file .*pg_wal"
  max_route: execute
  scope: service
  max_duration: 5m
  references: [https://www.postgresql.org/docs/current/continuous-archiving.html]
  compliance: [soc2_a1.2, hipaa_164.308.a.7]

parameters:
  archive_dir:
    type: text
    description: The local directory that `archive_command` writes to. Without it, the archiver only retries.
    from: service.archive_dir
    default: ""
    pattern: "|/[A-Za-z0-9_./-]+"
  archive_owner:
    type: text
    description: The system user that the server runs as.
    from: service.archive_owner
    default: postgres
    pattern: "[a-z_][a-z0-9_-]*"
  as_its_user: { obsolete: true }

target: { path: "${params.archive_dir != '' ? params.archive_dir : null}" }

diagnose:
  - name: archiving_fails
    type: sql_query
    measures: true
    recheck: true
    query: >
      SELECT 1 FROM pg_stat_archiver
      WHERE current_setting('archive_mode') <> 'off' AND last_failed_time > coalesce(last_archived_time, '-infinity')
    expect: result.row_count == 1
  - name: server_is_up
    type: condition
    when: has(facts.postgres) && facts.postgres.state in ['refused', 'starting', 'timeout']
    condition: facts.postgres.state == 'ready'

pre_execution_checks:
  - name: archiver
    type: sql_query
    query: >
      SELECT archived_count, last_failed_wal AS failed, coalesce(last_archived_wal, 'none') AS archived,
             current_setting('data_directory') || '/pg_wal/' || last_failed_wal AS source,
             (SELECT coalesce(max(pid), 0) FROM pg_stat_activity WHERE backend_type = 'archiver') AS pid,
             (SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready') AS backlog
      FROM pg_stat_archiver
      WHERE current_setting('archive_mode') <> 'off' AND last_failed_time > coalesce(last_archived_time, '-infinity')
    expect_rows: 1
    fail_action: escalate
    reason: If archiving works, WAL accumulates for another reason, such as a replication slot.
  - use: postgres_archive_is_repairable
    when: params.archive_dir != ''
    with:
      directory: ${params.archive_dir}
      source: ${checks.archiver.rows[0].source}
      last_archived: ${checks.archiver.rows[0].archived}

steps:
  - name: create_directory
    type: file
    when: params.archive_dir != '' && checks.archive.count == 0
    operation: directory
    path: ${params.archive_dir}
    owner: "${params.archive_owner}:"
    mode: "0700"
  - name: restore_owner
    type: file
    when: params.archive_dir != '' && checks.archive.items.exists(d, d.owner.matches('^(root|[0-9]+)$'))
    operation: owner
    path: ${params.archive_dir}
    owner: ${params.archive_owner}
  - { name: restore_mode, type: file, when: "params.archive_dir != ''", operation: mode,
      path: "${params.archive_dir}", mode: u+rwx }
  - name: move_partial_copy_aside
    type: file
    when: params.archive_dir != '' && checks.partial_copy.count == 1
    operation: move_aside
    path: ${checks.partial_copy.items}
  - name: wake_archiver
    type: process
    when: checks.archiver.rows[0].pid > 0
    match: { pid: "${checks.archiver.rows[0].pid}", cmdline: "^postgres: .*archiver" }
    operation: signal
    signal: HUP
    fail_action: warn
    reason: Without the signal, it retries within a minute.

verification:
  - name: segment_is_archived
    type: sql_query
    query: SELECT archived_count FROM pg_stat_archiver
    expect: result.rows[0].archived_count > checks.archiver.rows[0].archived_count
    retries: 60
    retry_delay: 1500ms
  # From here on, a rollback would break an archive that has accepted a segment.
  - name: backlog_shrinks
    type: sql_query
    query: >
      SELECT (SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready') AS backlog
      FROM pg_stat_archiver WHERE last_archived_time > last_failed_time
    expect: result.rows.exists(r, r.backlog <= checks.archiver.rows[0].backlog)
    retries: 15
    fail_action: escalate
  - { use: check_passes, fail_action: escalate }

no_rollback_reason: The file changes are undone automatically, and the signal only causes a retry.
