metadata:
  name: postgres_smart_shutdown_finish
  version: "2.0.0"
  summary: Restart PostgreSQL when a smart shutdown waits only for idle sessions.
  description: >
    PostgreSQL turns every new client away with "the database system is shutting down" and never ends: a stray SIGTERM
    began a smart shutdown ("received smart shutdown request"), which waits for idle sessions of a pool that never
    leave, while systemd takes the unit for running. Restarts the unit once no session is at work or in a transaction.
  tags: [postgresql, smart shutdown, restart]
  impact: change
  idempotent: true
  proof: proven
  services: [postgresql]
  not_when: [somebody stops it with systemctl or pg_ctl, a dump or a transaction is still at work]
  signature:
    series:
      - { metric: database.up, direction: below }
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
    logs: ["the database system is shutting down", "received smart shutdown request"]
  max_route: execute
  scope: service
  max_duration: 15m
  references: [https://www.postgresql.org/docs/current/server-shutdown.html]

parameters:
  connect:
    type: text_list
    description: The options with which a client reaches the server.
    from: service.postgres_connect
    default: []

target: { postgres_connect: "${params.connect}" }

diagnose:
  - name: is_shutting_down
    type: condition
    condition: >-
      facts.postgres.state == 'starting' && incident.events.exists(e,
      e.message.matches('database system is shutting down|smart shutdown request|rejecting connections'))
  - { use: postgres_sessions_are_idle, name: only_idle_sessions_remain, recheck: true }

pre_execution_checks:
  - use: severity_warrants_action
  - name: unit_runs_the_server_directly
    type: condition
    condition: service.?unit.orValue('').matches('postgres|pgsql')
    reason: A cluster manager decides by itself when its server stops.
  - { name: wait_for_clients_to_leave, type: wait, duration: 10s }
  - name: unit_is_meant_to_run
    type: condition
    condition: facts.unit.is_active && !facts.unit.unit_file_state.startsWith('masked')
    fail_action: escalate
  - name: no_operator_is_stopping_it
    type: process
    match: { cmdline: "(^|/)pg_ctl(cluster)? .*(stop|restart)" }
    expect: result.count == 0
    fail_action: escalate
  - name: still_rejects_clients
    type: condition
    condition: facts.postgres.is_target && facts.postgres.state == 'starting'
    reason: This state includes a shutdown.
  - { use: postgres_sessions_are_idle, retries: 5, fail_action: escalate }

steps:
  - { name: restart, type: service, operation: restart, reverses: a shutdown was requested, timeout: 10m }

verification:
  - name: accepts_connections
    type: condition
    condition: facts.postgres.state in ['ready', 'denied']
    retries: 60
    hold: 2s
  - use: check_passes

no_rollback_reason: A shutdown cannot be canceled, and ended sessions cannot be restored. Pools open new ones.
