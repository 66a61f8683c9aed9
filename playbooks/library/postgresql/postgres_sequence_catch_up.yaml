metadata:
  name: postgres_sequence_catch_up
  version: "1.1.0"
  description: >
    New rows can't be stored in PostgreSQL since rows were imported or restored with their own numbers
    and the sequence was left behind: every INSERT fails with "duplicate key value violates unique
    constraint" on the primary key, "Key (id)=(1001) already exists". Sets each sequence whose next
    number is taken to the highest number of its column. No row is touched, and no sequence is ever
    set back.
  tags: [postgresql, sequence, import, duplicate-key]
  impact: change
  idempotent: true
  proof: proven
  services: [postgresql]
  not_when:
    - the application itself chooses the key
    - the sequence has reached its maximum value
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "duplicate key value violates unique constraint"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.postgresql.org/docs/current/functions-sequence.html

parameters:
  owner:
    type: text
    description: The system user that the server runs as.
    from: service.archive_owner
    default: postgres
    pattern: "[a-z_][a-z0-9_-]*"
  connect:
    type: text_list
    description: How psql reaches the database as that user.
    from: "has(service.psql_connect) ? service.psql_connect : ['-p', string(service.port), '-d', 'postgres']"
    default: ["-d", "postgres"]
  behind:
    type: text
    description: A query for the sequences that are behind the column they belong to, and for its highest number.
    default: >-
      WITH owned AS (SELECT s.seqrelid::regclass AS sequence, c.relname, a.attname, d.refobjid::regclass AS belongs_to,
      coalesce(pg_sequence_last_value(s.seqrelid), s.seqstart - 1) AS last, s.seqmax
      FROM pg_sequence AS s JOIN pg_depend AS d ON d.classid = 'pg_class'::regclass AND d.objid = s.seqrelid
      AND d.refclassid = 'pg_class'::regclass AND d.deptype IN ('a', 'i')
      JOIN pg_class AS c ON c.oid = d.refobjid AND c.relkind IN ('r', 'p')
      JOIN pg_attribute AS a ON a.attrelid = d.refobjid AND a.attnum = d.refobjsubid AND a.atttypid IN (20, 21, 23)
      WHERE s.seqincrement = 1 AND NOT s.seqcycle AND EXISTS (SELECT FROM pg_index AS i
      WHERE i.indrelid = d.refobjid AND i.indisunique AND i.indnatts = 1 AND i.indkey[0] = a.attnum)),
      seen AS (SELECT owned.*, query_to_xml(format('SELECT max(%1$I) AS highest, count(*) AS taken, bool_or(%1$I = %2$s) AS next
      FROM %3$s WHERE %1$I > %4$s', attname, last + 1, belongs_to, last), true, false, '') AS x FROM owned),
      found AS (SELECT sequence, last, seqmax, (xpath('//highest/text()', x))[1]::text::bigint AS highest,
      (xpath('//taken/text()', x))[1]::text::bigint AS taken, (xpath('//next/text()', x))[1]::text AS next FROM seen)
      SELECT sequence, highest FROM found WHERE next = 'true' AND highest < seqmax / 10 * 9 AND taken * 2 >= highest - last
  # Each refused row is rolled back, so that its database is among these.
  databases:
    type: text_list
    description: A script of psql that runs a query in the database that it is in, and in the four where most was rolled back.
    default:
      - ":query ;"
      - >-
        SELECT coalesce(max(datname) FILTER (WHERE n = 1), current_database()) AS first,
        coalesce(max(datname) FILTER (WHERE n = 2), current_database()) AS second,
        coalesce(max(datname) FILTER (WHERE n = 3), current_database()) AS third,
        coalesce(max(datname) FILTER (WHERE n = 4), current_database()) AS fourth
        FROM (SELECT datname, row_number() OVER (ORDER BY s.xact_rollback DESC) AS n FROM pg_stat_database AS s JOIN pg_database AS d USING (datname)
        WHERE d.datallowconn AND NOT d.datistemplate AND datname <> current_database() AND s.xact_rollback > 0) AS ranked \gset
      - '\connect :"first"'
      - ":query ;"
      - '\connect :"second"'
      - ":query ;"
      - '\connect :"third"'
      - ":query ;"
      - '\connect :"fourth"'
      - ":query ;"

diagnose:
  - name: the_next_number_is_taken
    measures: true
    type: command
    argv: [runuser, -u, "${params.owner}", --, psql, --no-psqlrc, -qAt, "${params.connect}", -v, "query=${params.behind}"]
    env: { PGOPTIONS: "-c statement_timeout=3s -c search_path=pg_catalog" }
    stdin: ${params.databases}
    expect: result.stdout.trim() != ''
    timeout: 3500ms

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
  - name: a_sequence_is_behind
    type: command
    argv: [runuser, -u, "${params.owner}", --, psql, --no-psqlrc, -qAt, "${params.connect}", -v, "query=${params.behind}"]
    env: { PGOPTIONS: "-c statement_timeout=30s -c search_path=pg_catalog" }
    stdin: ${params.databases}
    expect: result.stdout.trim() != ''
    timeout_seconds: 40

steps:
  - name: let_them_catch_up
    type: command
    argv: [runuser, -u, "${params.owner}", --, psql, --no-psqlrc, -qAt, "${params.connect}", -v, ON_ERROR_STOP=1, -v, "query=SELECT sequence, setval(sequence, highest) FROM (${params.behind}) AS behind"]
    env: { PGOPTIONS: "-c statement_timeout=30s -c search_path=pg_catalog" }
    stdin: ${params.databases}
    timeout_seconds: 40
    fail_action: escalate
    reason: Numbers that are left out harm nobody.

verification:
  - name: none_is_behind
    type: command
    argv: [runuser, -u, "${params.owner}", --, psql, --no-psqlrc, -qAt, "${params.connect}", -v, ON_ERROR_STOP=1, -v, "query=${params.behind}"]
    env: { PGOPTIONS: "-c statement_timeout=30s -c search_path=pg_catalog" }
    stdin: ${params.databases}
    expect: result.stdout.trim() == ''
    timeout_seconds: 40
    retries: 3
    retry_delay: 1s

no_rollback_reason: A sequence that was set back would give out numbers that are taken.
