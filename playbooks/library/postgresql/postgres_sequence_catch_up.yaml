metadata:
  name: postgres_sequence_catch_up
  version: "2.0.0"
  summary: Advance a PostgreSQL sequence that is behind its column.
  description: >
    New rows can't be stored in PostgreSQL since rows were imported or restored with their own numbers and the
    sequence was left behind: every INSERT fails with "duplicate key value violates unique constraint" on the primary
    key, "Key (id)=(1001) already exists". Sets that key's sequence, if its next number is taken, to the highest
    number of its column. No row is touched, and no sequence is ever set back.
  tags: [postgresql, sequence, import, duplicate-key]
  impact: change
  idempotent: true
  proof: proven
  services: [postgresql]
  not_when: [the application itself chooses the key, the sequence has reached its maximum value]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs: ["duplicate key value violates unique constraint"]
  max_route: execute
  scope: service
  max_duration: 5m
  references: [https://www.postgresql.org/docs/current/functions-sequence.html]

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
  behind: { obsolete: true }
  databases: { obsolete: true }

target: { user: "${params.owner}", psql_connect: "${params.connect}" }

diagnose:
  - name: duplicate_key_is_reported
    type: condition
    condition: incident.events.exists(e, e.message.matches('violates unique constraint "[A-Za-z0-9_]+"'))

# The log only says where to look. The catalog and the table decide whether the sequence is behind.
pre_execution_checks:
  - use: severity_warrants_action
  - name: reported
    type: value
    values:
      lines: incident.events.map(e, e.message).filter(m, m.contains('violates unique constraint'))
      key: result.lines[0].capture('violates unique constraint "([A-Za-z0-9_]+)"')
    expect: result.key != ''
  - use: postgres_psql
    name: database
    with:
      sql: SELECT datname FROM pg_stat_database WHERE datname ~ '^[\w-]+$' ORDER BY xact_rollback DESC LIMIT 1
    fail_action: escalate
    reason: The failing statements are most likely in the database with the most rollbacks.
  - name: key
    type: command
    argv: [runuser, -u, "${params.owner}", --, psql, -XqAtw, "${params.connect}",
      "--dbname=${checks.database.stdout}", "--set=key=${checks.reported.key}"]
    env: { PGOPTIONS: -c search_path=pg_catalog }
    stdin: >-
      SELECT conrelid::regclass, attname FROM pg_constraint JOIN pg_attribute ON attrelid = conrelid
      WHERE conname = :'key' AND conkey = ARRAY[attnum] AND atttypid IN (20, 21, 23)
    expect: result.stdout.matches('^[\\w."]+[|]\\w+$')
    fail_action: escalate
    reason: The key must be one column of the type bigint, smallint or integer.
  - name: column
    type: value
    values: { table: "checks.key.stdout.split('|')[0]", name: "checks.key.stdout.split('|')[1]" }
  - name: owned
    type: command
    argv: [runuser, -u, "${params.owner}", --, psql, -XqAtw, "${params.connect}", "--dbname=${checks.database.stdout}",
      "--set=table=${checks.column.table}", "--set=column=${checks.column.name}"]
    env: { PGOPTIONS: -c search_path=pg_catalog }
    stdin: >-
      SELECT seqrelid::regclass, seqmax FROM pg_sequence
      WHERE seqrelid = pg_get_serial_sequence(:'table', :'column')::regclass AND seqincrement = 1 AND NOT seqcycle
    expect: result.stdout.matches('^[\\w."]+[|]\\d+$')
    fail_action: escalate
    reason: Without a plain ascending sequence, the application chooses the keys.
  - name: sequence
    type: value
    values: { name: "checks.owned.stdout.split('|')[0]", limit: "int(checks.owned.stdout.split('|')[1])" }
  - use: postgres_psql
    name: next
    with:
      database: ${checks.database.stdout}
      sql: SELECT last_value + is_called::int FROM ${checks.sequence.name}
    fail_action: escalate
  - use: postgres_psql
    name: rows_ahead
    with:
      database: ${checks.database.stdout}
      options: ["--set=c=${checks.column.name}", "--set=next=${checks.next.stdout}"]
      sql: SELECT min(:"c"), max(:"c"), count(*) FROM ${checks.column.table} WHERE :"c" >= :next
      prints: ^\d+\|\d+\|\d+$
    reason: If no row is ahead of the sequence, the duplicates have another cause.
  - name: taken
    type: value
    values:
      numbers: checks.rows_ahead.stdout.split('|').map(n, int(n))
      highest: result.numbers[1]
      includes_next: result.numbers[0] == int(checks.next.stdout)
      is_dense: result.numbers[2] * 2 > result.highest - result.numbers[0]
    expect: result.includes_next && result.is_dense && result.highest < checks.sequence.limit / 10 * 9
    fail_action: escalate
    reason: A few rows with very high numbers would use up the sequence.

steps:
  - use: postgres_psql
    name: advance_sequence
    with:
      database: ${checks.database.stdout}
      options: ["--set=sequence=${checks.sequence.name}"]
      sql: SELECT setval(:'sequence', greatest(last_value, ${checks.taken.highest})) FROM :sequence

verification:
  - use: postgres_psql
    name: sequence_is_ahead
    with:
      database: ${checks.database.stdout}
      options: ["--set=c=${checks.column.name}", "--set=sequence=${checks.sequence.name}"]
      sql: SELECT max(:"c") <= (SELECT last_value FROM :sequence) FROM ${checks.column.table}
      prints: ^t$

no_rollback_reason: A sequence that was set back would issue numbers that are already taken.
