metadata:
  name: postgres_statistics_renew
  version: "2.0.0"
  summary: Analyze the PostgreSQL tables whose planner statistics are outdated.
  description: >
    A query or report of PostgreSQL that took milliseconds takes seconds or minutes since a table was loaded, imported
    or changed at large: "canceling statement due to statement timeout", "takes longer than", nobody waits for a lock.
    The planner's statistics are those from before, since autovacuum did not come to the table or is switched off for
    it, and it chooses a nested loop over what it takes for a few rows. Analyzes the tables that changed since, and no
    others.
  tags: [postgresql, analyze, statistics, planner, slow, import]
  impact: change
  idempotent: true
  proof: proven
  services: [postgresql]
  aliases: [timescaledb, enterprisedb]
  not_when: [waiting for a lock, connection refused, the disk is full]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
      - { metric: health.latency_seconds, direction: above }
      - { metric: database.longest_query_seconds, direction: above }
    logs:
      - "canceling statement due to statement timeout"
      - "\\b(takes?|took) (longer|more|too long|[0-9.]+ ?(s|seconds|minutes))\\b"
      - "\\b(quer(y|ies)|reports?|statements?)\\b.*\\b(slow|slower|timed out|timeout)\\b"
  max_route: execute
  scope: service
  max_duration: 20m
  references:
    - https://www.postgresql.org/docs/current/routine-vacuuming.html#VACUUM-FOR-STATISTICS
    - https://www.postgresql.org/docs/current/populate.html#POPULATE-ANALYZE

parameters:
  connect:
    type: text_list
    description: The local server's socket directory, port and role, as options of psql.
    from: "['-p', string(service.port)]"
    default: [-p, "5432"]
  user:
    type: text
    description: The system user that the server runs as.
    from: service.user
    default: postgres
    pattern: "[a-z_][a-z0-9_-]*"

target: { user: "${params.user}", psql_connect: "${params.connect}" }

# A table counts as changed if 1,000 rows and a fifth of its size were modified since it was analyzed.
diagnose:
  - name: busiest_database_has_a_changed_table
    type: sql_query
    as_owner: true
    dbname: ${facts.postgres.busiest_database}
    query: SELECT relid FROM pg_stat_user_tables WHERE n_mod_since_analyze > 1000 + n_live_tup / 5
    expect: result.row_count > 0
    timeout: 3500ms
  - name: slowness_is_observed
    type: condition
    when: >-
      !has(service.health_url) &&
      !incident.events.exists(e, e.kind == 'check_failed' && !e.message.matches('FATAL|connection to server'))
    condition: has(service.health_url)
    reason: Without a check that reaches the server, nothing would show whether new statistics help.
  - name: locks_are_not_the_cause
    type: sql_query
    query: >
      SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Lock' OR xact_start < now() - interval '1s'
        AND pid IN (SELECT pid FROM pg_locks WHERE locktype = 'relation' AND mode = 'AccessExclusiveLock')
    expect: >-
      result.row_count > 0 || incident.events.exists(e, e.message.matches('(?i)lock timeout|could not obtain lock'))
      ? false : null

pre_execution_checks:
  - use: severity_warrants_action
  - name: result_can_be_verified
    type: condition
    condition: incident.events.exists(e, e.kind == 'check_failed') || has(service.health_url)
    fail_action: escalate
  - name: busiest
    type: sql_query
    as_owner: true
    query: >
      SELECT datname FROM pg_stat_database WHERE datname !~ '^template[01]$'
      ORDER BY tup_inserted + tup_updated DESC LIMIT 1
    fail_action: escalate
  - name: tables
    type: sql_query
    as_owner: true
    dbname: ${checks.busiest.rows[0].datname}
    query: >
      SELECT relid::regclass::text AS name FROM pg_stat_user_tables WHERE n_mod_since_analyze > 1000 + n_live_tup / 5
    expect: result.row_count > 0
    fail_action: escalate
    reason: If the statistics are current, something else is slow.

steps:
  - name: analyze_tables
    type: sql_query
    as_owner: true
    dbname: ${checks.busiest.rows[0].datname}
    writes: true
    generates: true
    query: SELECT format('ANALYZE (SKIP_LOCKED) %s', unnest($1::regclass[])) AS statement
    bind: ["${checks.tables.rows.map(t, t.name)}"]
    timeout: 15m

verification:
  - use: check_passes
  - name: service_responds
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    retries: 10

no_rollback_reason: PostgreSQL does not keep the old statistics, and no data is changed.
