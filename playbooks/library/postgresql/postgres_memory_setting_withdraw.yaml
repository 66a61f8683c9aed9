metadata:
  name: postgres_memory_setting_withdraw
  version: "2.0.0"
  summary: Comment out a `shared_buffers` that exceeds the host's memory, and start PostgreSQL.
  description: >
    PostgreSQL does not start any more since ALTER SYSTEM gave it more memory than the host has: "could not map
    anonymous shared memory: Cannot allocate memory", "could not create shared memory segment", its request "exceeded
    available memory, swap space, or huge pages", its unit failed with result protocol. shared_buffers in
    postgresql.auto.conf has a unit or a zero too many. Takes that one setting back, so that the one of before holds,
    and starts the server.
  tags: [postgresql, memory, shared_buffers, alter-system, configuration]
  impact: change
  idempotent: true
  services: [postgresql]
  aliases: [timescaledb, enterprisedb]
  not_when: [the server runs and a query is out of memory]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: database.up, direction: below }
      - { metric: pg_up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
    events:
      - { kind: database_unavailable, product: postgresql, cause: [refused, timeout] }
    logs:
      - "could not (map|create) [a-z ]*shared memory"
      - "exceeded available memory, swap space"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 12m
  references:
    - https://www.postgresql.org/docs/current/sql-altersystem.html
    - https://www.postgresql.org/docs/current/server-start.html#SERVER-START-FAILURES

parameters:
  owner:
    type: text
    description: The user that the server runs as.
    from: service.user
    default: postgres
    pattern: '[a-z_][a-z0-9_-]*'
  too_much: { obsolete: true }

diagnose:
  - { use: postgres_buffers_exceed_memory, weight: decisive }
  - use: unit_failed_to_run

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_start_after_repair
  - use: postgres_may_edit_auto_conf
    with: { owner: "${params.owner}" }
  - { use: postgres_buffers_exceed_memory, name: buffers_still_exceed_memory }

steps:
  - name: comment_out_setting
    type: file
    operation: replace
    path: ${service.data_dir}/postgresql.auto.conf
    pattern: ^shared_buffers =
    replacement: '# exceeds the memory of this host: \0'
  - { name: start, type: service, operation: start, timeout: 5m }

verification:
  - use: service_is_healthy
  - name: accepts_connections
    type: condition
    condition: "!has(facts.postgres) || !(facts.postgres.state in ['refused', 'timeout', 'starting'])"
    retries: 60
