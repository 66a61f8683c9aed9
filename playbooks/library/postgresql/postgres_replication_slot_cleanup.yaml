metadata:
  name: postgres_replication_slot_cleanup
  version: "2.0.0"
  summary: Drop inactive PostgreSQL replication slots that retain too much WAL.
  description: >
    PostgreSQL keeps WAL for a replication slot that nobody uses: a standby or a logical consumer went away and its
    inactive slot holds back restart_lsn, pg_wal grows, the WAL size and the disk usage of the database volume rise
    although archiving works. Drops inactive slots that hold back more than a limit, after a person agreed: their
    consumer has to be set up anew.
  tags: [postgresql, wal, replication, slot, disk]
  impact: change
  proof: tested
  idempotent: true
  services: [postgresql]
  not_when:
    - archiving WAL fails
    - the slot's standby is only restarting and will be back
    - WAL grows because of a bulk load
  signature:
    series:
      - { metric: database.wal_size_bytes, direction: above }
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: check.state, direction: above }
      - { metric: "pg_replication_slots_*", direction: above }
      - { metric: "pg_wal_size_bytes*", direction: above }
    logs:
      - "replication slot .*(inactive|not active|invalidated|max_slot_wal_keep_size)\
        |terminating process [0-9<*>]+ to release replication slot"
      - "invalidating (obsolete replication )?slot"
      - "slots? .*(retain|hold|keep)"
      - "inactive (replication )?slot"
  max_route: ask
  scope: service
  max_duration: 5m
  references:
    - https://www.postgresql.org/docs/current/warm-standby.html#STREAMING-REPLICATION-SLOTS
    - https://www.postgresql.org/docs/current/view-pg-replication-slots.html

parameters:
  retained_bytes:
    type: integer
    description: How much WAL an inactive slot may retain.
    default: 1073741824
    min: 0
    max: 109951162777600
  slots: { type: text, default: ".", description: A regular expression for the slots that may be dropped. }
  pressing:
    type: boolean
    description: Whether WAL is filling the disk. The oldest slot may then keep 2 segments.
    from: >-
      ['system.disk_', 'wal_size'].all(m, incident.anomalies.exists(a, a.metric.contains(m)))
    default: false
  user:
    type: text
    description: The system user that the server runs as.
    from: service.user
    default: postgres
    pattern: "[a-z_][a-z0-9_-]*"

target: { user: "${params.user}" }

diagnose:
  - use: postgres_unused_slots
    name: inactive_slot_retains_wal
    with: { bytes: "${params.retained_bytes}", names: "${params.slots}", urgent: "${params.pressing}" }
    recheck: true
  - name: archiving_works
    type: sql_query
    weight: weak
    query: >
      SELECT 1 FROM pg_stat_archiver
      WHERE current_setting('archive_mode') <> 'off' AND last_failed_time > coalesce(last_archived_time, '-infinity')
    expect: result.row_count == 0

pre_execution_checks:
  - use: severity_warrants_action
  - use: postgres_unused_slots
    name: unused_slots
    with: { bytes: "${params.retained_bytes}", names: "${params.slots}", urgent: "${params.pressing}" }
  - { name: slots, type: value, values: { names: "checks.unused_slots.rows.map(s, s.name)" } }
  - name: role
    type: sql_query
    query: SELECT rolsuper OR rolreplication AS may_drop FROM pg_roles WHERE rolname = current_user
  - { use: postgres_psql_reaches_server, when: "!checks.role.rows[0].may_drop" }

# The server refuses to drop a slot that has become active.
steps:
  - name: drop_slots
    type: sql_query
    when: checks.role.rows[0].may_drop
    writes: true
    query: SELECT pg_drop_replication_slot(name) FROM unnest($1::text[]) AS name
    bind: ["${checks.slots.names}"]
  - name: checkpoint
    type: sql_query
    when: checks.role.rows[0].may_drop
    writes: true
    query: CHECKPOINT
    timeout: 4m
    fail_action: warn
    reason: Without the privilege, the next scheduled checkpoint removes the files.
  - name: drop_slots_as_superuser
    type: sql_query
    when: "!checks.role.rows[0].may_drop"
    as_owner: true
    port: ${checks.server.rows[0].port}
    writes: true
    query: SELECT pg_drop_replication_slot(name) FROM unnest($1::text[]) AS name
    bind: ["${checks.slots.names}"]
  - name: checkpoint_as_superuser
    type: sql_query
    when: "!checks.role.rows[0].may_drop"
    as_owner: true
    port: ${checks.server.rows[0].port}
    writes: true
    query: CHECKPOINT
    timeout: 4m

verification:
  - name: slots_are_gone
    type: sql_query
    query: SELECT 1 FROM pg_replication_slots WHERE slot_name::text = ANY ($1)
    bind: ["${checks.slots.names}"]
    expect_rows: 0
  - { name: test_new_connection, type: sql_query, new_connection: true, query: SELECT 1, timeout: 5s }
  - use: check_passes

no_rollback_reason: A slot cannot be created again at its old position, which is why the playbook needs approval.
