metadata:
  name: postgres_access_rules_reload
  version: "2.0.0"
  summary: Reload PostgreSQL so that a changed pg_hba.conf takes effect.
  description: >
    PostgreSQL refuses a client that its access rules on disk may admit: "no pg_hba.conf entry for host, user,
    database", while pg_hba.conf was changed after the server last read it. A deploy or an administrator added the
    line, and nobody told the server. Reloads the configuration, which ends no session, if the rules are free of
    errors and nothing else waits to be read with them.
  tags: [postgresql, pg_hba, access, reload]
  impact: change
  idempotent: true
  proof: proven
  services: [postgresql]
  not_when: [password authentication failed, the server is down for everybody]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs: ["no pg_hba\\.conf entry for", "pg_hba\\.conf rejects connection"]
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.postgresql.org/docs/current/auth-pg-hba-conf.html
    - https://www.postgresql.org/docs/current/view-pg-hba-file-rules.html

parameters:
  owner:
    type: text
    description: The system user that the server runs as.
    from: service.user
    default: postgres
    pattern: "[a-z_][a-z0-9_-]*"
  connect:
    type: text_list
    description: The local server's socket directory, port and role, as options of psql.
    from: "has(service.psql_connect) ? service.psql_connect : ['-p', string(service.port)]"
    default: []
  state: { obsolete: true }
  admitted: { obsolete: true }

target: { user: "${params.owner}", psql_connect: "${params.connect}" }

# Only a superuser may read the rules and the times of the files.
diagnose:
  - name: rules_changed_since_reload
    type: sql_query
    as_owner: true
    query: SELECT 1 FROM pg_stat_file(current_setting('hba_file')) WHERE modification > pg_conf_load_time()
    expect: result.row_count == 1
    measures: true
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: refused
    type: value
    values:
      line: incident.events.map(e, e.message).filter(m, m.matches('pg_hba[.]conf.* user ".*", database "'))[0]
      user: result.line.capture(' user "([A-Za-z0-9_-]+)"')
      database: result.line.capture(' database "([A-Za-z0-9_-]+)"')
    expect: result.user != '' && result.database != ''
    fail_action: escalate
  - name: edit_is_finished
    type: sql_query
    as_owner: true
    query: SELECT 1 FROM pg_stat_file(current_setting('hba_file')) WHERE modification < now() - interval '10s'
    expect: result.row_count == 1
    fail_action: wait
    max_wait: 30s
  - name: rules_are_not_loaded
    type: sql_query
    as_owner: true
    query: SELECT 1 FROM pg_stat_file(current_setting('hba_file')) WHERE modification > pg_conf_load_time()
    expect: result.row_count == 1
  - name: config_is_valid
    type: sql_query
    as_owner: true
    query: SELECT count(error) AS errors FROM pg_hba_file_rules UNION SELECT count(error) FROM pg_file_settings
    expect: result.rows.all(r, r.errors == 0)
    fail_action: escalate
  - name: settings_are_unchanged
    type: sql_query
    as_owner: true
    query: SELECT 1 FROM pg_file_settings, pg_stat_file(sourcefile) WHERE modification > pg_conf_load_time()
    expect: result.row_count == 0
    fail_action: escalate
    reason: A reload would also apply settings that may be meant for later.
  - name: rules_admit_the_client
    type: sql_query
    as_owner: true
    query: >
      SELECT line_number FROM pg_hba_file_rules
      WHERE type <> 'local' AND auth_method <> 'reject' AND user_name && $1 AND database && $2
    bind: ["${['all', checks.refused.user]}", "${['all', checks.refused.database]}"]
    expect: result.row_count > 0
    fail_action: escalate
    reason: A reload does not help a client that the new rules refuse too.

steps:
  - name: reload
    type: sql_query
    as_owner: true
    writes: true
    query: SELECT 1 WHERE pg_reload_conf()
    expect: result.row_count == 1

verification:
  - name: rules_are_loaded
    type: sql_query
    as_owner: true
    query: SELECT 1 FROM pg_stat_file(current_setting('hba_file')) WHERE modification <= pg_conf_load_time()
    expect: result.row_count == 1
    retries: 10
  - use: check_passes

no_rollback_reason: No file is changed, and the rules that the server had loaded are no longer on disk.
