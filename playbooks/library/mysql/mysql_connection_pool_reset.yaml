metadata:
  name: mysql_connection_pool_reset
  version: "1.4.0"
  description: >
    MySQL or MariaDB has run out of connections because clients leak idle sessions: "Too many
    connections" (error 1040), Threads_connected is at max_connections, most of the process list
    is in Sleep for long, connection errors for max_connections rise. Ends sessions that sleep
    outside any transaction for too long, never one at work, and checks that new clients are
    served.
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
  connect:
    type: text_list
    description: How the client reaches the server, as a user that may see and end all sessions.
    from: >-
      has(service.mysql_connect) ? service.mysql_connect : ['--connect-timeout=3'] + (service.?port.orValue(3306) != 3306 &&
      (service.?software.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)(mysql|mariadb|percona)') ?
      ['--protocol=TCP', '--host=' + service.?host.orValue('127.0.0.1'), '--port=' + string(service.port)] : [])
    default: ["--connect-timeout=3"]
  idle_seconds:
    type: duration
    description: A session that has slept for longer than this is taken for leaked.
    default: 10m
    min: 1
    max: 604800
  when_exhausted_idle_seconds:
    type: duration
    description: A shorter threshold that applies while no connection is left. The default has no effect, because the
      server does not show all session state. Set it only if the clients keep no state in their sessions.
    default: 168h
    min: 1
    max: 604800
  spare_users:
    type: text
    description: A regular expression over users that are left alone.
    default: "^(root|mysql|mariadb[.]sys|event_scheduler|system user|unauthenticated user|repl.*|.*backup.*|mysqldump|hale.*)$"
    pattern: "[A-Za-z0-9_.*?+|^$()\\[\\] -]*"
  healthy_percent:
    type: integer
    description: The share of max_connections below which the server counts as healthy again.
    default: 80
    min: 10
    max: 99

  of_one_user:
    type: boolean
    description: Whether a user has used up the connections that he may have, and not all users together the server's.
    from: >-
      incident.events.exists(e, e.message.contains('max_user_connections')) &&
      !incident.events.exists(e, e.message.matches('(?i)too many connections'))
    default: false
  full_users:
    type: text
    description: A query for the users who have nine tenths or more of the connections that they may have.
    default: >-
      SELECT p.user FROM (SELECT user, COUNT(*) AS n FROM information_schema.processlist GROUP BY user) AS p
      LEFT JOIN (SELECT user, MAX(max_user_connections) AS own FROM mysql.user GROUP BY user) AS u ON u.user = p.user
      WHERE p.n * 10 >= 9 * IF(u.own > 0, u.own, NULLIF(@@global.max_user_connections, 0))

diagnose:
  - name: connections_are_short_and_most_sleep
    measures: true
    type: command
    when: "!params.of_one_user"
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "SELECT COALESCE(COUNT(*) * 10 >= @@max_connections * 7 AND SUM(command = 'Sleep') * 2 > COUNT(*), 0) FROM information_schema.processlist WHERE id <> CONNECTION_ID()"]
    expect_exit: [0, 1]
    expect: "result.exit == 0 ? result.stdout.startsWith('1') : result.inconclusive"
    reason: What the server does not tell speaks neither for nor against.
    timeout: 3500ms
    recheck: true

  - name: most_sessions_of_a_full_user_sleep
    measures: true
    type: command
    when: params.of_one_user
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "SELECT COALESCE(SUM(command = 'Sleep') * 2 > COUNT(*), 0) FROM information_schema.processlist WHERE user IN (${params.full_users})"]
    expect_exit: [0, 1]
    expect: "result.exit == 0 ? result.stdout.startsWith('1') : result.inconclusive"
    timeout: 3500ms

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: incident_is_grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: it_answers
    type: command
    argv: ["${service.?mysql_admin.orValue('mysqladmin')}", "${params.connect}", ping]
    expect: result.stdout.contains('alive')
    timeout_seconds: 10
    retries: 10
    retry_delay: 1s
    fail_action: escalate
    reason: While every slot is taken one more is kept for an administrator; it may be in use for a moment.
  # Prints a query for the ids of all sessions with visible state. Each statement contributes its part only if the
  # server has the table and the account may read it. The last part, InnoDB transactions, is required.
  - name: state_query
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--raw", "--skip-column-names", "--force"]
    stdin: |
      -- InnoDB temporary tables (MySQL 8)
      SELECT 'SELECT id FROM information_schema.innodb_session_temp_tablespaces WHERE purpose = ''USER'' UNION'
        FROM (SELECT COUNT(*) FROM information_schema.innodb_session_temp_tablespaces) AS readable;
      -- GET_LOCK, LOCK TABLES and HANDLER (MariaDB with the metadata_lock_info plugin)
      SELECT 'SELECT thread_id FROM information_schema.metadata_lock_info UNION'
        FROM (SELECT COUNT(*) FROM information_schema.metadata_lock_info) AS readable;
      -- GET_LOCK, LOCK TABLES and HANDLER
      SELECT 'SELECT processlist_id FROM performance_schema.threads WHERE processlist_id > 0 AND thread_id IN
        (SELECT owner_thread_id FROM performance_schema.metadata_locks) UNION'
        FROM (SELECT COUNT(*) FROM performance_schema.threads, performance_schema.metadata_locks WHERE 0) AS readable;
      -- Prepared statements
      SELECT 'SELECT processlist_id FROM performance_schema.threads WHERE processlist_id > 0 AND thread_id IN
        (SELECT owner_thread_id FROM performance_schema.prepared_statements_instances) UNION'
        FROM (SELECT COUNT(*) FROM performance_schema.threads, performance_schema.prepared_statements_instances WHERE 0) AS readable;
      -- User variables
      SELECT 'SELECT processlist_id FROM performance_schema.threads WHERE processlist_id > 0 AND thread_id IN
        (SELECT thread_id FROM performance_schema.user_variables_by_thread) UNION'
        FROM (SELECT COUNT(*) FROM performance_schema.threads, performance_schema.user_variables_by_thread WHERE 0) AS readable;
      -- Transactions that have not touched an InnoDB table
      SELECT 'SELECT processlist_id FROM performance_schema.threads WHERE processlist_id > 0 AND thread_id IN
        (SELECT thread_id FROM performance_schema.events_transactions_current WHERE state = ''ACTIVE'') UNION'
        FROM (SELECT COUNT(*) FROM performance_schema.threads, performance_schema.events_transactions_current WHERE 0) AS readable;
      -- Sessions that ever ran CREATE TABLE, the only trace of temporary tables in MariaDB and in other engines.
      -- The same for LOCK TABLES and HANDLER, where metadata locks are not instrumented.
      SELECT 'SELECT processlist_id FROM performance_schema.threads WHERE processlist_id > 0 AND thread_id IN
        (SELECT thread_id FROM performance_schema.events_statements_summary_by_thread_by_event_name
         WHERE count_star > 0 AND (event_name = ''statement/sql/create_table''
           OR event_name IN (''statement/sql/lock_tables'', ''statement/sql/ha_open'') AND NOT EXISTS
             (SELECT 1 FROM performance_schema.setup_instruments WHERE name = ''wait/lock/metadata/sql/mdl'' AND enabled = ''YES''))) UNION'
        FROM (SELECT COUNT(*) FROM performance_schema.threads, performance_schema.events_statements_summary_by_thread_by_event_name,
          performance_schema.setup_instruments WHERE 0) AS readable;
      SELECT 'SELECT trx_mysql_thread_id FROM information_schema.innodb_trx'
        FROM (SELECT COUNT(*) FROM information_schema.innodb_trx) AS readable;
    expect_exit: [0, 1]
    expect: result.stdout.trim().endsWith('information_schema.innodb_trx')
    timeout_seconds: 10
    retries: 10
    retry_delay: 500ms
    fail_action: escalate
    reason: Without the PROCESS privilege, open transactions cannot be told from idle sessions.
  - name: enough_sessions_are_leaked
    type: command
    when: "!params.of_one_user"
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "SELECT old > 0 AND ((total - old) * 100 < @@max_connections * ${params.healthy_percent} OR young = 0) AND (total < @@max_connections - 1 OR old >= young * 2) FROM (SELECT COUNT(*) AS total, COALESCE(SUM(s AND age > lim), 0) AS old, COALESCE(SUM(s AND age <= lim), 0) AS young FROM (SELECT command = 'Sleep' AND user NOT RLIKE '${params.spare_users}' AND id NOT IN (SELECT * FROM (${checks.state_query.stdout}) AS with_state) AS s, time AS age, IF((SELECT COUNT(*) FROM information_schema.processlist) >= @@max_connections - 1, LEAST(${params.idle_seconds}, ${params.when_exhausted_idle_seconds}), ${params.idle_seconds}) AS lim FROM information_schema.processlist) AS sessions) AS sums"]
    expect: result.stdout.startsWith('1')
    timeout_seconds: 10
    retries: 14
    retry_delay: 500ms
    fail_action: escalate
    reason: Too few sessions without state have been idle for `idle_seconds`. A session that was used more recently
      may hold state that the server does not show, so an operator has to decide.
  - name: enough_sessions_of_the_user_are_leaked
    type: command
    when: params.of_one_user
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "SELECT old > 0 AND (old * 5 >= total OR young = 0) AND old >= young * 2 FROM (SELECT COUNT(*) AS total, COALESCE(SUM(s AND age > LEAST(${params.idle_seconds}, ${params.when_exhausted_idle_seconds})), 0) AS old, COALESCE(SUM(s AND age <= LEAST(${params.idle_seconds}, ${params.when_exhausted_idle_seconds})), 0) AS young FROM (SELECT command = 'Sleep' AND id NOT IN (SELECT * FROM (${checks.state_query.stdout}) AS with_state) AS s, time AS age FROM information_schema.processlist WHERE user NOT RLIKE '${params.spare_users}' AND user IN (${params.full_users})) AS sessions) AS sums"]
    expect: result.stdout.startsWith('1')
    timeout_seconds: 10
    retries: 14
    retry_delay: 500ms
    fail_action: escalate
    reason: Too few sessions without state have been idle for `idle_seconds`. A session that was used more recently
      may hold state that the server does not show, so an operator has to decide.

steps:
  - name: find_leaked_sessions
    type: command
    when: "!params.of_one_user"
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "SET SESSION group_concat_max_len = 100000; SELECT COALESCE(GROUP_CONCAT('KILL ', id SEPARATOR '; '), 'DO 0') FROM information_schema.processlist WHERE command = 'Sleep' AND user NOT RLIKE '${params.spare_users}' AND id NOT IN (SELECT * FROM (${checks.state_query.stdout}) AS with_state) AND time > IF((SELECT COUNT(*) FROM information_schema.processlist) >= @@max_connections - 1, LEAST(${params.idle_seconds}, ${params.when_exhausted_idle_seconds}), ${params.idle_seconds})"]
    expect: result.stdout.matches('^(DO 0|KILL [0-9]+(; KILL [0-9]+)*)\\s*$')
    timeout_seconds: 10
    retries: 10
    fail_action: escalate
  - name: find_leaked_sessions_of_the_user
    type: command
    when: params.of_one_user
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "SET SESSION group_concat_max_len = 100000; SELECT COALESCE(GROUP_CONCAT('KILL ', id SEPARATOR '; '), 'DO 0') FROM information_schema.processlist WHERE command = 'Sleep' AND id NOT IN (SELECT * FROM (${checks.state_query.stdout}) AS with_state) AND time > LEAST(${params.idle_seconds}, ${params.when_exhausted_idle_seconds}) AND user NOT RLIKE '${params.spare_users}' AND user IN (${params.full_users})"]
    expect: result.stdout.matches('^(DO 0|KILL [0-9]+(; KILL [0-9]+)*)\\s*$')
    timeout_seconds: 10
    retries: 10
    fail_action: escalate
  - name: end_them
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "${params.of_one_user ? steps.find_leaked_sessions_of_the_user.stdout : steps.find_leaked_sessions.stdout}", --force]
    expect_exit: [0, 1]
    timeout_seconds: 20
    retries: 5
    fail_action: escalate
    reason: Nothing but KILL and the numbers of sleeping sessions; one that has gone meanwhile is no
      failure.

verification:
  - name: there_is_room
    type: command
    when: "!params.of_one_user"
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "SELECT COUNT(*) * 100 < @@max_connections * ${params.healthy_percent} FROM information_schema.processlist"]
    expect: result.stdout.startsWith('1')
    timeout_seconds: 10
    retries: 20
    retry_delay: 500ms
    hold: 2s
  - name: the_user_has_room
    type: command
    when: params.of_one_user
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "SELECT COUNT(*) = 0 FROM (${params.full_users}) AS full_users"]
    expect: result.stdout.startsWith('1')
    timeout_seconds: 10
    retries: 20
    retry_delay: 500ms
    hold: 2s
  - name: test_application_health
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 5

no_rollback_reason: An ended session can't be brought back; its client opens a new one by itself.
