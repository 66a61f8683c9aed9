metadata:
  name: mysql_slow_query_kill
  version: "2.0.0"
  summary: Cancel MySQL or MariaDB reads that have run for too long.
  description: >
    A MySQL or MariaDB query has been running for far too long: a runaway report or a join without an index stands in
    the process list for minutes ("Sending data", "executing", "Creating sort index"), slow queries and
    Threads_running rise, CPU is busy and other statements get slow. Ends reading statements that run beyond the limit
    with KILL QUERY, their sessions stay; never writes, dumps, backups or replication.
  tags: [mysql, mariadb, queries, slow]
  impact: change
  idempotent: true
  proof: proven
  services: [mysql, mariadb]
  aliases: [percona, tidb, aurora]
  not_when:
    - a backup, a dump, a schema change or an index build is running
    - statements wait for a lock or a metadata lock
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: "check.value*", direction: above }
      - { metric: "mysql_global_status_slow_queries*", direction: above }
      - { metric: "mysql_global_status_threads_running*", direction: above }
    logs:
      - "(long|slow)[- ](running )?quer(y|ies)"
      - "Query_time: [0-9]{3,}"
      - "quer(y|ies) (has been |have been |is |are )?running (for|since) "
  max_route: execute
  scope: service
  max_duration: 3m
  references:
    - https://mariadb.com/kb/en/kill/
    - https://dev.mysql.com/doc/refman/8.4/en/kill.html

parameters:
  query_seconds: { type: duration, default: 30m, min: 1, max: 604800, description: How long a read may run. }
  reported: { obsolete: true }
  reported_seconds: { obsolete: true }
  reported_at: { obsolete: true }
  spare_users:
    type: text
    description: A regular expression for the users to leave alone.
    from: sparedSessions('mysql')
  connect: { type: text_list, from: service.mysql_connect, default: [], description: The client's options. }

target:
  mysql_connect: ${params.connect}

diagnose:
  - use: mysql_runaway_reads
    name: read_runs_too_long
    measures: true
    recheck: true
    with:
      seconds: ${params.query_seconds}
      spare_users: ${params.spare_users}

pre_execution_checks:
  - use: severity_warrants_action
  - use: mysql_server
  - use: mysql_runaway_reads
    timeout: 10s
    with:
      seconds: ${params.query_seconds}
      spare_users: ${params.spare_users}

steps:
  - name: cancel_reads
    type: mysql_query
    writes: true
    query: KILL QUERY ?
    for_each: ${checks.mysql_runaway_reads.rows.map(r, r.id)}

verification:
  - name: reads_have_ended
    type: mysql_query
    query: SELECT id FROM information_schema.processlist WHERE id IN (?) AND command <> 'Sleep' AND time >= ?
    bind:
      - ${checks.mysql_runaway_reads.rows.map(r, r.id)}
      - ${min(checks.mysql_runaway_reads.rows.map(r, r.time))}
    expect: result.row_count == 0
    retries: 20
  - name: application_responds
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout: 5s
    retries: 5
  - use: check_passes

no_rollback_reason: A canceled read cannot be resumed. It has changed nothing, and its client can repeat it.
