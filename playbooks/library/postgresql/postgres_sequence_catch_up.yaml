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
    description: The local server's socket directory, port and role, as options of psql.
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
  - name: database
    type: sql_query
    as_owner: true
    query: SELECT datname FROM pg_stat_database WHERE datid <> 0 ORDER BY xact_rollback DESC LIMIT 1
    fail_action: escalate
    reason: The failing statements are most likely in the database with the most rollbacks.
  - name: key
    type: sql_query
    as_owner: true
    dbname: ${checks.database.rows[0].datname}
    query: >
      SELECT conrelid::regclass::text AS table, attname AS column, seqrelid::regclass::text AS sequence, seqmax::text
      FROM pg_constraint JOIN pg_attribute ON attrelid = conrelid AND conkey = ARRAY[attnum]
      LEFT JOIN pg_sequence ON seqrelid = pg_get_serial_sequence(conrelid::regclass::text, attname)::regclass
        AND seqincrement = 1 AND NOT seqcycle
      WHERE conname = $1 AND atttypid IN (20, 21, 23)
    bind: ["${checks.reported.key}"]
    expect: result.row_count == 1 && result.rows[0].sequence != null
    fail_action: escalate
    reason: Unless the key is one integer column with a plain ascending sequence, the application chooses it.
  - name: rows_ahead
    type: sql_query
    as_owner: true
    dbname: ${checks.database.rows[0].datname}
    generates: true
    query: >
      SELECT format('SELECT s.next, min(t.%I) AS lowest, max(t.%1$I) AS highest, count(*) AS taken
        FROM %s t, (SELECT last_value + is_called::int AS next FROM %s) s WHERE t.%1$I >= s.next GROUP BY s.next',
        $1::text, $2::regclass, $3::regclass) AS statement
    bind: ["${checks.key.rows[0].column}", "${checks.key.rows[0].table}", "${checks.key.rows[0].sequence}"]
    expect: result.row_count == 1
    reason: If no row is ahead of the sequence, the duplicates have another cause.
  - name: taken
    type: value
    values:
      ahead: checks.rows_ahead.rows[0]
      highest: result.ahead.highest
      includes_next: result.ahead.lowest == result.ahead.next
      is_dense: result.ahead.taken * 2 > result.highest - result.ahead.lowest
    expect: result.includes_next && result.is_dense && result.highest < int(checks.key.rows[0].seqmax) / 10 * 9
    fail_action: escalate
    reason: A few rows with very high numbers would use up the sequence.

steps:
  - name: advance_sequence
    type: sql_query
    as_owner: true
    dbname: ${checks.database.rows[0].datname}
    writes: true
    generates: true
    query: >
      SELECT format('SELECT setval(%L, greatest(last_value, %s)) FROM %1$s', $1::regclass, $2::bigint) AS statement
    bind: ["${checks.key.rows[0].sequence}", "${checks.taken.highest}"]

verification:
  - name: sequence_is_ahead
    type: sql_query
    as_owner: true
    dbname: ${checks.database.rows[0].datname}
    generates: true
    query: >
      SELECT format('SELECT max(%I) <= (SELECT last_value FROM %3$s) AS is_ahead FROM %2$s',
        $1::text, $2::regclass, $3::regclass) AS statement
    bind: ["${checks.key.rows[0].column}", "${checks.key.rows[0].table}", "${checks.key.rows[0].sequence}"]
    expect: result.rows[0].is_ahead

no_rollback_reason: A sequence that was set back would issue numbers that are already taken.
