metadata:
  name: postgres_connections_all_active
  version: "2.0.0"
  summary: Escalate when real load takes all of PostgreSQL's connections.
  description: >
    PostgreSQL is saturated by genuine load: nearly all of its sessions are active and run queries, clients wait in
    the pooler's queue, and there are no idle sessions to end; or workers that LISTEN for notifications take the
    slots. More slots, more memory or less load has to be chosen by a person.
  tags: [postgresql, connections, load, capacity]
  impact: change
  idempotent: true
  services: [postgresql, pgbouncer]
  not_when: [most connections are idle]
  signature:
    series:
      - { metric: database.connections_refused, direction: above }
      - { metric: database.connections_total, direction: above }
      - { metric: database.connections_active, direction: above }
      - { metric: database.connections_utilization, direction: above }
    logs:
      - "remaining connection slots are reserved"
      - "too many clients already"
      - "query_wait_timeout"
      - "no more connections allowed"
  max_route: escalate
  references: [https://www.postgresql.org/docs/current/runtime-config-connection.html]

diagnose:
  - name: pool_is_nearly_full
    type: condition
    condition: facts.postgres.pool.utilization >= 0.7
  - name: most_sessions_are_working
    type: sql_query
    query: >
      SELECT count(*) AS total, count(*) FILTER (
        WHERE state IN ('active', 'fastpath function call') AND wait_event_type IS DISTINCT FROM 'Lock'
           OR state = 'idle' AND query ~* '(^|;|[*]/)\s*LISTEN\s') AS working
      FROM pg_stat_activity WHERE backend_type = 'client backend' AND application_name NOT ILIKE 'hale%'
    expect: result.rows[0].working * 2 > result.rows[0].total
