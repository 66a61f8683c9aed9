metadata:
  name: postgres_vacuum_bloat
  version: "2.0.0"
  summary: Vacuum bloated PostgreSQL tables, and freeze old rows if wraparound is near.
  description: >
    PostgreSQL tables are bloated with dead rows because autovacuum does not keep up, or transaction id wraparound
    comes near: dead tuples pile up, tables grow while their content does not, sequential scans slow down, "database
    must be vacuumed within N transactions" or "oldest xmin is far in the past" is logged. Vacuums and analyzes the
    tables with the plain VACUUM that runs beside readers and writers.
  tags: [postgresql, vacuum, bloat, wraparound, maintenance]
  impact: change
  idempotent: true
  proof: proven
  services: [postgresql]
  not_when:
    - the disk is full, since vacuum needs room to work
    - an old transaction holds back the horizon
  signature:
    series:
      - { metric: database.dead_tuples*, direction: above }
      - { metric: database.transaction_age*, direction: above }
      - { metric: check.state, direction: above }
      - { metric: "pg_stat_user_tables_n_dead_tup*", direction: above }
    logs:
      - "dead[ _](rows|tup)"
      - "check .*(bloat|wraparound|frozenxid|xid.age)"
      - "must be vacuumed within [0-9]+ transactions"
      - "oldest xmin is far in the past"
      - "to prevent wraparound"
  max_route: execute
  scope: service
  max_duration: 2h
  references: [https://www.postgresql.org/docs/current/routine-vacuuming.html]

parameters:
  dead_rows:
    type: integer
    description: The dead rows from which a table is bloated, if they are also a fifth of its rows.
    default: 10000
    min: 1
    max: 1000000000000
  reported:
    type: boolean
    description: Whether to vacuum the database with the most updates if Hale's own database has no bloat.
    default: false
  freeze: { type: boolean, default: false, description: Whether to freeze rows before `autovacuum_freeze_max_age`. }
  user:
    type: text
    description: The system user that the server runs as.
    from: service.user
    default: postgres
    pattern: "[a-z_][a-z0-9_-]*"

target: { user: "${params.user}" }

diagnose:
  - use: postgres_vacuum_is_due
    name: vacuum_is_due
    with: { dead_rows: "${params.dead_rows}", elsewhere: "${params.reported}", freeze: "${params.freeze}" }
    measures: true
    recheck: true
  - name: bloat_has_an_effect
    type: condition
    when: >-
      size(incident.events) == 0 &&
      incident.anomalies.all(a, a.metric.startsWith('database.') && !a.metric.matches('dead|_age'))
    condition: size(incident.events) > 0
    reason: Dead rows after a burst of writes are left to autovacuum.
  - name: nothing_holds_the_horizon
    type: sql_query
    query: >
      SELECT 1 FROM pg_stat_activity WHERE backend_type = 'client backend' AND xact_start < now() - interval '1min'
      UNION ALL SELECT 1 FROM pg_replication_slots WHERE NOT active AND coalesce(xmin, catalog_xmin) IS NOT NULL
      UNION ALL SELECT 1 FROM pg_prepared_xacts WHERE prepared < now() - interval '1min'
    expect: result.row_count == 0

pre_execution_checks:
  - use: postgres_vacuum_is_due
    name: before
    with: { dead_rows: "${params.dead_rows}", elsewhere: "${params.reported}", freeze: "${params.freeze}" }
  - name: plan
    type: value
    values:
      state: checks.before.rows[0]
      freeze: params.freeze || result.state.is_old
      as_superuser: "!result.state.may_vacuum || params.freeze"
  - { use: postgres_psql_reaches_server, when: checks.plan.as_superuser }

# A plain VACUUM takes no lock that readers or writers wait for.
steps:
  - name: vacuum
    type: sql_query
    when: "!checks.plan.as_superuser"
    writes: true
    query: VACUUM (ANALYZE, SKIP_LOCKED)
    timeout: 1h
  - name: vacuum_as_superuser
    type: sql_query
    when: checks.plan.as_superuser
    as_owner: true
    port: ${checks.server.rows[0].port}
    dbname: ${checks.plan.state.database}
    writes: true
    generates: true
    query: >
      SELECT format('VACUUM (ANALYZE, SKIP_LOCKED) %s', relid::regclass) AS statement
      FROM pg_stat_user_tables WHERE n_dead_tup >= $1 ORDER BY n_dead_tup DESC LIMIT 1000
    bind: ["${params.dead_rows}"]
    timeout: 1h
  - name: freeze_old_rows
    type: command
    when: checks.plan.as_superuser && checks.plan.freeze
    argv: [runuser, -u, "${params.user}", --, vacuumdb, --all, --freeze, --skip-locked, --no-password,
      "--port=${checks.server.rows[0].port}", "--min-xid-age=${checks.plan.state.xid_age / 10 + 1}"]
    timeout: 1h

verification:
  - name: vacuum_had_an_effect
    type: sql_query
    when: checks.plan.state.dead > 0 || checks.plan.state.is_old
    query: >
      SELECT coalesce(sum(n_dead_tup), 0)::bigint AS dead,
             (SELECT max(age(datfrozenxid)) FROM pg_database WHERE datallowconn) AS xid_age
      FROM pg_stat_user_tables WHERE n_dead_tup >= $1 AND n_dead_tup * 4 >= n_live_tup
    bind: ["${params.dead_rows}"]
    expect: >-
      checks.plan.state.dead > 0 ? result.rows[0].dead * 2 <= checks.plan.state.dead
      : result.rows[0].xid_age < checks.plan.state.xid_age
    retries: 10
  - use: check_passes

no_rollback_reason: VACUUM removes only row versions that no transaction can see.
