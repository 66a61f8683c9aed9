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
  proof: linted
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
    description: The options with which psql reaches the server as that user.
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
  - use: postgres_psql
    name: is_primary
    when: params.told != ''
    with: { sql: SELECT pg_is_in_recovery(), prints: ^f$ }
    timeout: 3500ms
    reason: A standby gets its indexes from its primary.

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
  - use: postgres_psql
    name: database
    with:
      sql: SELECT datname FROM pg_stat_database WHERE datname ~ '^[\w-]+$' ORDER BY xact_rollback DESC LIMIT 1
    fail_action: escalate
    reason: The failing statements are most likely in the database with the most rollbacks.
  - use: postgres_psql
    name: lookup
    with:
      database: ${checks.database.stdout}
      sql: SELECT oid::regclass, pg_relation_size(oid) FROM pg_class WHERE relname = '${checks.reported.index}'
      prints: '^[\w"]+\.[\w"]+\|\d+$'
    fail_action: escalate
    reason: The name must be unique in the database.
  - name: index
    type: value
    values:
      name: checks.lookup.stdout.split('|')[0]
      bytes: int(checks.lookup.stdout.split('|')[1])
    expect: "!result.name.matches('^(pg_|information_schema)')"
    fail_action: escalate
    reason: System and temporary indexes are left to an operator.
  - name: disk_has_room_for_a_copy
    type: file
    path: ${service.?data_dir.orValue('/var/lib/postgresql')}/*
    expect: result.free_bytes > checks.index.bytes * 3 + 1073741824
    fail_action: escalate

steps:
  - use: postgres_psql
    name: rebuild_index
    with: { database: "${checks.database.stdout}", sql: "REINDEX INDEX CONCURRENTLY ${checks.index.name}" }
    timeout: 1h
    reason: If this fails, the old index remains, and an invalid one with the suffix `_ccnew` may have to be dropped.

verification:
  - use: postgres_psql
    name: index_is_valid
    with:
      database: ${checks.database.stdout}
      sql: SELECT indisvalid FROM pg_index WHERE indexrelid = '${checks.index.name}'::regclass
      prints: ^t$

no_rollback_reason: The new index is built from the table, and the damaged one is of no use.
