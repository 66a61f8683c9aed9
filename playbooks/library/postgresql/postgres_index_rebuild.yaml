metadata:
  name: postgres_index_rebuild
  version: "1.1.0"
  description: >
    An index of PostgreSQL is damaged after a power cut or a crash of the host, and queries that use it
    fail: index "orders_customer" contains unexpected zero page at block 3, "Please REINDEX it". The
    table itself can be read. Builds that index anew beside the old one, while everybody goes on
    reading and writing.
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
    logs:
      - "index \"[^\"]+\" contains (unexpected zero|corrupted) page"
      - "please reindex it"
  max_route: execute
  scope: service
  max_duration: 2h
  references:
    - https://www.postgresql.org/docs/current/sql-reindex.html

parameters:
  owner:
    type: text
    description: The system user that the server runs as.
    from: service.archive_owner
    default: postgres
    pattern: "[a-z_][a-z0-9_-]*"
  connect:
    type: text_list
    description: How psql reaches the server as that user.
    from: "has(service.psql_connect) ? service.psql_connect : ['-p', string(service.port), '-d', 'postgres']"
    default: ["-d", "postgres"]
  told:
    type: text
    description: What the server's log says of the index. Only an index that the catalogue has under that name is touched.
    from: "incident.events.filter(e, e.message.matches('index \"[^\"]+\" contains '))[0].message"
    default: ""
  databases:
    type: text
    description: A query for what lets psql look into each database.
    default: >-
      SET search_path = pg_catalog; SELECT format(E'\\connect %I\nSET search_path = pg_catalog;\n:find', datname) FROM pg_database WHERE datallowconn AND NOT datistemplate AND datname ~ '^[A-Za-z0-9_]+$'
  find:
    type: text
    description: A query for what builds the index anew, where a database has it.
    default: >-
      SELECT format(E'\\connect %I\nREINDEX INDEX CONCURRENTLY %I.%I;', current_database(), n.nspname, c.relname)
      FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace JOIN pg_index AS i ON i.indexrelid = c.oid
      WHERE c.relkind = 'i' AND c.relpersistence = 'p' AND NOT i.indisexclusion AND n.nspname !~ '^(pg_|information_schema)'
      AND position('index "' || c.relname || '" contains' IN :'told') > 0;

diagnose:
  - name: the_server_answers_and_does_not_recover
    type: command
    argv: [runuser, -u, "${params.owner}", --, psql, --no-psqlrc, -qAt, "${params.connect}", -c, "SELECT pg_is_in_recovery()"]
    expect: "params.told != '' && result.stdout.trim() == 'f'"
    timeout: 3500ms
    reason: A standby gets its indexes from its primary.

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: nothing_but_indexes_is_damaged
    type: condition
    condition: >-
      !incident.events.exists(e, e.message.matches('(?i)(invalid page in block|page verification failed|could not read block|missing chunk number|PANIC)'))
    fail_action: escalate
    reason: Where tables are damaged too, a person decides about a copy or a restore before anything is written.
  - name: its_databases
    type: command
    argv: [runuser, -u, "${params.owner}", --, psql, --no-psqlrc, -qAt, "${params.connect}", -c, "${params.databases}"]
    expect: result.stdout.trim() != ''
    timeout_seconds: 10
    fail_action: escalate
  - name: the_index_is_known
    type: command
    argv: [runuser, -u, "${params.owner}", --, psql, --no-psqlrc, -qAt, "${params.connect}", "--set=told=${params.told}", "--set=find=${params.find}"]
    stdin: "${checks.its_databases.stdout}\n"
    expect: "result.stdout.contains('REINDEX INDEX')"
    timeout_seconds: 20
    fail_action: escalate
    reason: An index of the catalogue itself, or of an exclusion constraint, can't be built beside the old one.
  - name: how_large_it_is
    type: command
    argv: [runuser, -u, "${params.owner}", --, psql, --no-psqlrc, -qAt, "${params.connect}", "--set=told=${params.told}",
      "--set=find=SELECT pg_relation_size(c.oid) FROM pg_class AS c WHERE c.relkind = 'i' AND position('index \"' || c.relname || '\" contains' IN :'told') > 0;"]
    stdin: "${checks.its_databases.stdout}\n"
    expect: result.stdout.trim().matches('^[0-9]+$')
    timeout_seconds: 20
    fail_action: escalate
  - name: there_is_room_for_another
    type: file
    path: "${service.?data_dir.orValue('/var/lib/postgresql')}/*"
    operation: stat
    expect: double(result.free_bytes) > double(checks.how_large_it_is.stdout.trim()) * 3.0 + 1073741824.0
    fail_action: escalate

steps:
  - name: build_it_anew
    type: command
    argv: [runuser, -u, "${params.owner}", --, psql, --no-psqlrc, -qAt, "${params.connect}", --set=ON_ERROR_STOP=1]
    stdin: "${checks.the_index_is_known.stdout}\n"
    timeout: 1h
    fail_action: escalate
    reason: The table is read from its beginning to its end for it. If that fails, the old index is still there.

verification:
  - name: it_is_valid
    type: command
    argv: [runuser, -u, "${params.owner}", --, psql, --no-psqlrc, -qAt, "${params.connect}", "--set=told=${params.told}",
      "--set=find=SELECT count(*) FROM pg_index AS i JOIN pg_class AS c ON c.oid = i.indexrelid WHERE NOT i.indisvalid AND position('index \"' || c.relname || '\" contains' IN :'told') > 0;"]
    stdin: "${checks.its_databases.stdout}\n"
    expect: "!result.stdout.matches('[1-9]')"
    timeout_seconds: 20
  - name: the_server_answers
    type: command
    argv: [runuser, -u, "${params.owner}", --, psql, --no-psqlrc, -qAt, "${params.connect}", -c, "SELECT 1"]
    timeout_seconds: 10

no_rollback_reason: The new index holds what the table holds; the old one was of no use.
