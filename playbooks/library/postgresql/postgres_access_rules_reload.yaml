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
    description: The options with which psql reaches the server as that user.
    from: "has(service.psql_connect) ? service.psql_connect : ['-p', string(service.port)]"
    default: []
  state: { obsolete: true }
  admitted: { obsolete: true }

target: { user: "${params.owner}", psql_connect: "${params.connect}" }

# Only a superuser may read the rules and the times of the files.
diagnose:
  - use: postgres_psql
    name: rules_changed_since_reload
    with:
      sql: SELECT modification > pg_conf_load_time() FROM pg_stat_file(current_setting('hba_file'))
      prints: ^t$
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
  - use: postgres_psql
    name: edit_is_finished
    with:
      sql: SELECT modification < now() - interval '10s' FROM pg_stat_file(current_setting('hba_file'))
      prints: ^t$
    fail_action: wait
    max_wait: 30s
  - use: postgres_psql
    name: rules_are_not_loaded
    with:
      sql: SELECT modification > pg_conf_load_time() FROM pg_stat_file(current_setting('hba_file'))
      prints: ^t$
  - use: postgres_psql
    name: config_is_valid
    with:
      sql: SELECT count(error) FROM pg_hba_file_rules UNION SELECT count(error) FROM pg_file_settings
      prints: ^0$
    fail_action: escalate
  - use: postgres_psql
    name: settings_are_unchanged
    with:
      sql: SELECT count(*) FROM pg_file_settings, pg_stat_file(sourcefile) WHERE modification > pg_conf_load_time()
      prints: ^0$
    fail_action: escalate
    reason: A reload would also apply settings that may be meant for later.
  - name: rules_admit_the_client
    type: command
    argv: [runuser, -u, "${params.owner}", --, psql, -XqAtw, "${params.connect}", --dbname=postgres,
      "--set=users={all,${checks.refused.user}}", "--set=databases={all,${checks.refused.database}}"]
    env: { PGOPTIONS: -c search_path=pg_catalog }
    stdin: >-
      SELECT line_number FROM pg_hba_file_rules
      WHERE type <> 'local' AND auth_method <> 'reject' AND user_name && :'users' AND database && :'databases'
    expect: result.stdout.trim() != ''
    fail_action: escalate
    reason: A reload does not help a client that the new rules refuse too.

steps:
  - { use: postgres_psql, name: reload, with: { sql: SELECT pg_reload_conf(), prints: ^t$ } }

verification:
  - use: postgres_psql
    name: rules_are_loaded
    with:
      sql: SELECT modification <= pg_conf_load_time() FROM pg_stat_file(current_setting('hba_file'))
      prints: ^t$
    retries: 10
  - use: check_passes

no_rollback_reason: No file is changed, and the rules that the server had loaded are no longer on disk.
