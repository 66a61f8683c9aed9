metadata:
  name: postgres_preload_list_repair
  version: "2.0.0"
  summary: Remove the quotes that turn `shared_preload_libraries` into one name, and start PostgreSQL.
  description: >
    PostgreSQL does not start any more since ALTER SYSTEM named several libraries to preload in one text: 'could not
    access file "pg_stat_statements,auto_explain": No such file or directory', its unit failed with result protocol.
    The list stands in postgresql.auto.conf as a single quoted name, so that one file of that name is looked for.
    Takes the inner quotes away, so that it is the list that was meant, and starts the server.
  tags: [postgresql, shared_preload_libraries, extension, alter-system, configuration]
  impact: change
  idempotent: true
  services: [postgresql]
  aliases: [timescaledb, enterprisedb]
  not_when: [the server runs and an extension is missing]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: database.up, direction: below }
      - { metric: pg_up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
    events:
      - { kind: database_unavailable, product: postgresql, cause: [refused, timeout] }
    logs:
      - "fatal: +could not access file \"[^\"]+,"
      - "could not access file \"[^\"]+,[^\"]*\": no such file"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 12m
  references:
    - https://www.postgresql.org/docs/current/sql-altersystem.html
    - https://www.postgresql.org/docs/current/runtime-config-client.html#GUC-SHARED-PRELOAD-LIBRARIES

parameters:
  owner:
    type: text
    description: The user that the server runs as.
    from: service.user
    default: postgres
    pattern: '[a-z_][a-z0-9_-]*'
  one_name: { obsolete: true }

diagnose:
  - name: list_is_quoted_as_one_name
    type: inspect
    when: has(service.data_dir)
    source: lines
    path: ${service.data_dir}/postgresql.auto.conf
    pattern: ^shared_preload_libraries = '"[\w-]+( *, *[\w-]+)+ *"'$
    expect: result.count == 1
  - use: unit_failed_to_run

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_start_after_repair
  - use: postgres_may_edit_auto_conf
    with: { owner: "${params.owner}" }
  - name: setting
    type: inspect
    source: lines
    path: ${service.data_dir}/postgresql.auto.conf
    pattern: ^shared_preload_libraries = '"([\w-]+(?:[ ]*, *[\w-]+)+) *"'$
    expect: result.count == 1
    fail_action: escalate
    reason: If a library is really missing, an operator must install it or remove it from the list.

steps:
  - name: remove_inner_quotes
    type: file
    operation: edit
    path: ${service.data_dir}/postgresql.auto.conf
    pattern: ^shared_preload_libraries = '"
    line: shared_preload_libraries = '${checks.setting.items[0].groups[0]}'
  - { name: start, type: service, operation: start, timeout: 5m }

verification:
  - use: service_is_healthy
  - name: accepts_connections
    type: condition
    condition: "!has(facts.postgres) || !(facts.postgres.state in ['refused', 'timeout', 'starting'])"
    retries: 60
