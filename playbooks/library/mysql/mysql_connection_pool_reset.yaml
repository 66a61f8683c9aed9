metadata:
  name: mysql_connection_pool_reset
  version: "2.0.0"
  summary: End leaked idle sessions when MySQL or MariaDB runs out of connections.
  description: >
    MySQL or MariaDB has run out of connections because clients leak idle sessions: "Too many connections" (error
    1040), Threads_connected is at max_connections, most of the process list is in Sleep for long, connection errors
    for max_connections rise. Ends sessions that sleep outside any transaction for too long, never an active one,
    and checks that new clients are served.
  tags: [mysql, mariadb, connections, pool, idle, leak]
  impact: routine
  idempotent: true
  proof: proven
  services: [mysql, mariadb]
  aliases: [percona, tidb, aurora]
  not_when:
    - most connections run queries because of real load
    - the server is down or can't be reached at all
  signature:
    series:
      - { metric: mysql.connections_total, direction: above }
      - { metric: check.state, direction: above }
      - { metric: "check.value*", direction: above }
      - { metric: "mysql_global_status_threads_connected*", direction: above }
      - { metric: "mysql_global_status_connection_errors_total*", direction: above }
      - { metric: "mysql_connections*", direction: above }
      - { metric: health.up, direction: below }
    logs:
      - "too many connections"
      - "max_user_connections"
      - "connections? .*(max_connections|of [0-9]+ (used|taken))"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://mariadb.com/kb/en/handling-too-many-connections/
    - https://dev.mysql.com/doc/refman/8.4/en/too-many-connections.html
  compliance: [soc2_a1.2]

parameters:
  idle_seconds: { type: duration, default: 10m, min: 1, max: 604800, description: The idle time of a leaked session. }
  when_exhausted_idle_seconds:
    type: duration
    description: A shorter idle time for a full pool. Set it only if the clients keep no state in their sessions.
    default: 168h
    min: 1
    max: 604800
  spare_users:
    type: text
    description: A regular expression for the users to leave alone.
    from: sparedSessions('mysql')
  healthy_percent: { type: integer, default: 80, min: 10, max: 99, description: The utilization to get below. }
  connect: { type: text_list, from: service.mysql_connect, default: [], description: The client's options. }
  of_one_user: { obsolete: true }
  full_users: { obsolete: true }

target:
  mysql_connect: ${params.connect}

diagnose:
  - name: pool_is_nearly_full_of_idle_sessions
    type: condition
    measures: true
    recheck: true
    condition: facts.mysql.pool.utilization >= 0.7 && facts.mysql.pool.idle * 2 > facts.mysql.pool.total

pre_execution_checks:
  - { name: verify_severity, type: condition, condition: "incident.severity in ['warning', 'critical']" }
  # facts.mysql.idle_sessions omits sessions with transactions, locks, temporary tables or other visible state.
  - name: diagnose_connection_pool
    type: mysql_query
    query: >
      SELECT COALESCE(SUM(time > threshold), 0) AS leaked, COALESCE(SUM(time <= threshold), 0) AS recently_used,
             MIN(threshold) AS threshold
      FROM information_schema.processlist, (SELECT LEAST(?, ?) AS threshold) AS settings
      WHERE id IN (?) AND command = 'Sleep' AND user NOT RLIKE ?
    bind:
      - ${params.idle_seconds}
      - "${facts.mysql.pool.is_full ? params.when_exhausted_idle_seconds : params.idle_seconds}"
      - ${facts.mysql.idle_sessions.map(s, s.id)}
      - ${params.spare_users}
    expect: >-
      result.rows.exists(r, r.leaked > 0 && r.leaked >= r.recently_used * 2 && (r.recently_used == 0 ||
      (facts.mysql.pool.total - r.leaked) * 100 < facts.mysql.pool.limit * params.healthy_percent))
    reason: Too few sessions without state have been idle for `idle_seconds`, so the pool may be in real use.
    retries: 14
    retry_delay: 500ms
    fail_action: escalate

steps:
  - name: still_idle
    type: mysql_query
    query: >
      SELECT id FROM information_schema.processlist
      WHERE id IN (?) AND command = 'Sleep' AND user NOT RLIKE ? AND time > GREATEST(?, UNIX_TIMESTAMP() - ?)
    bind:
      - ${facts.mysql.idle_sessions.map(s, s.id)}
      - ${params.spare_users}
      - ${checks.diagnose_connection_pool.rows[0].threshold}
      - ${facts.mysql.read_at}
    reason: KILL takes no condition, so sessions that have been used since the check are left out just before it.
  - name: terminate_idle_connections
    type: mysql_query
    writes: true
    query: KILL CONNECTION ?
    for_each: ${steps.still_idle.rows.map(r, r.id)}

verification:
  - name: verify_pool_reset
    type: condition
    condition: facts.mysql.pool.total * 100 < facts.mysql.pool.limit * params.healthy_percent
    retries: 20
    retry_delay: 500ms
    hold: 1s
  - name: test_application_health
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout: 5s
    retries: 5

no_rollback_reason: An ended session cannot be restored. Its client opens a new one.
