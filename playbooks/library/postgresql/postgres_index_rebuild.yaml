metadata:
  name: postgres_index_rebuild
  version: "2.0.0"
  summary: Rebuild a damaged PostgreSQL index without blocking writes.
  description: >
    An index of PostgreSQL is damaged after a power cut or a crash of the host, and queries that use it fail: index
    "orders_customer" contains unexpected zero page at block 3, "Please REINDEX it". The table itself can be read.
    Builds that index anew beside the old one, while everybody goes on reading and writing.
  tags: [postgresql, index, reindex, power cut]
  impact: change
  idempotent: true
  proof: proven
  services: [postgresql]
  not_when:
    - a table's own page is invalid, or a checksum is wrong
    - the server does not start
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: database.transactions_rolled_back, direction: above }
    logs: ["index \"[^\"]+\" contains (unexpected zero|corrupted) page", "please reindex it"]
  max_route: execute
  scope: service
  max_duration: 2h
  references: [https://www.postgresql.org/docs/current/sql-reindex.html]

parameters:
  owner:
    type: text
    description: The system user that the server runs as.
    from: service.archive_owner
    default: postgres
    pattern: "[a-z_][a-z0-9_-]*"
  connect:
    type: text_list
    description: The local server's socket directory, port and role, as options of psql.
    from: "has(service.psql_connect) ? service.psql_connect : ['-p', string(service.port)]"
    default: []
  told:
    type: text
    description: The log line that names the damaged index.
    from: incident.events.filter(e, e.message.matches('index "[^"]+" contains '))[0].message
    default: ""
  databases: { obsolete: true }
  find: { obsolete: true }

target: { user: "${params.owner}", psql_connect: "${params.connect}" }

diagnose:
  - { name: index_is_named, type: condition, when: "params.told == ''", condition: "params.told != ''" }
  - name: is_primary
    type: sql_query
    when: params.told != ''
    as_owner: true
    query: SELECT 1 WHERE NOT pg_is_in_recovery()
    expect: result.row_count == 1
    timeout: 3500ms
    reason: A standby gets its indexes from its primary.
  - name: reported_page_is_zeroed
    type: sql_query
    measures: true
    when: params.told.matches('unexpected zero page at block [0-9]') && has(facts.postgres.busiest_database)
    as_owner: true
    dbname: ${facts.postgres.busiest_database}
    # An index is stored in segments of `segment_size` blocks, and only the first has no suffix.
    query: >
      SELECT 1 FROM pg_class, pg_settings,
        LATERAL (SELECT $2::text::bigint, setting::bigint, current_setting('block_size')::int) AS at (block, span, bytes)
      WHERE relname = $1 AND relkind = 'i' AND name = 'segment_size' AND decode(repeat('00', bytes), 'hex') =
        pg_read_binary_file(concat_ws('.', pg_relation_filepath(oid), nullif(block / span, 0)), block % span * bytes,
                            bytes, true)
    bind:
      - ${params.told.capture('index "([^"]+)" contains ')}
      - ${params.told.capture('zero page at block ([0-9]{1,10})')}
    expect: "result.row_count == 1 ? true : null"
    timeout: 3500ms
    reason: Other damage, or an index in another database, is known only from the log and needs approval.

pre_execution_checks:
  - use: severity_warrants_action
  - name: tables_are_intact
    type: condition
    condition: >-
      !incident.events.exists(e, e.message.matches(
      '(?i)invalid page in block|page verification failed|could not read block|missing chunk number|PANIC'))
    fail_action: escalate
    reason: If tables are damaged too, an operator must consider a copy or a restore before anything is written.
  - name: reported
    type: value
    values:
      index: params.told.capture('index "([A-Za-z0-9_]+)" contains ')
    expect: result.index != ''
    fail_action: escalate
  - name: database
    type: sql_query
    as_owner: true
    query: SELECT datname FROM pg_stat_database WHERE datid <> 0 ORDER BY xact_rollback DESC LIMIT 1
    fail_action: escalate
    reason: The failing statements are most likely in the database with the most rollbacks.
  - name: lookup
    type: sql_query
    as_owner: true
    dbname: ${checks.database.rows[0].datname}
    query: >
      SELECT format('%s.%I', relnamespace::regnamespace, relname) AS name, pg_relation_size(oid) AS bytes
      FROM pg_class WHERE relname = $1
    bind: ["${checks.reported.index}"]
    expect: result.row_count == 1
    fail_action: escalate
    reason: The name must be unique in the database.
  - name: index
    type: value
    values:
      name: checks.lookup.rows[0].name
      bytes: checks.lookup.rows[0].bytes
    expect: "!result.name.matches('^(pg_|information_schema)')"
    fail_action: escalate
    reason: System and temporary indexes are left to an operator.
  - name: disk_has_room_for_a_copy
    type: file
    path: ${service.?data_dir.orValue('/var/lib/postgresql')}/*
    expect: result.free_bytes > checks.index.bytes * 3 + 1073741824
    fail_action: escalate

steps:
  - name: rebuild_index
    type: sql_query
    as_owner: true
    dbname: ${checks.database.rows[0].datname}
    writes: true
    generates: true
    query: SELECT format('REINDEX INDEX CONCURRENTLY %s', $1::regclass) AS statement
    bind: ["${checks.index.name}"]
    timeout: 1h
    reason: If this fails, the old index remains, and an invalid one with the suffix `_ccnew` may have to be dropped.

verification:
  - name: index_is_valid
    type: sql_query
    as_owner: true
    dbname: ${checks.database.rows[0].datname}
    query: SELECT 1 FROM pg_index WHERE indexrelid = $1::regclass AND indisvalid
    bind: ["${checks.index.name}"]
    expect: result.row_count == 1
  - use: check_passes

no_rollback_reason: The new index is built from the table, and the damaged one is of no use.
