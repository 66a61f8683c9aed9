metadata:
  name: postgres_walreceiver_restart
  version: "2.0.0"
  summary: Restart the WAL receiver of a PostgreSQL standby that no longer streams.
  description: >
    A PostgreSQL standby no longer receives WAL although its primary is up: the walreceiver is gone, hangs or is
    stopped, "could not receive data from WAL stream", "terminating walreceiver due to timeout" or no message at all,
    pg_stat_wal_receiver stands still and replication lag grows. Lets a stopped walreceiver go on, else ends it so
    that the standby connects anew, reads its configuration again, and checks that it streams.
  tags: [postgresql, replication, standby, lag, walreceiver]
  impact: change
  idempotent: true
  proof: proven
  services: [postgresql]
  not_when:
    - the primary is down
    - requested WAL segment has already been removed, so that the standby has to be rebuilt
    - its replication slot does not exist on the primary
    - replay is paused or waits for a query on the standby
  signature:
    series:
      - { metric: database.replication_lag_seconds, direction: above }
      - { metric: "pg_replication_lag*", direction: above }
      - { metric: "pg_stat_wal_receiver*", direction: below }
      - { metric: check.state, direction: above }
    logs:
      - "could not receive data from WAL stream"
      - "terminating walreceiver"
      - "could not connect to the primary server"
      - "(standby|replica).*(no longer|not|stopped) (streams|streaming|receiv)"
      - "(replica|replication|standby).*(lag|behind)"
  max_route: execute
  scope: service
  max_duration: 5m
  references: [https://www.postgresql.org/docs/current/warm-standby.html#STREAMING-REPLICATION]

parameters:
  process:
    type: text
    description: A regular expression for the title of this server's WAL receiver.
    from: service.walreceiver
    default: "^postgres: .*walreceiver"
  silent_seconds:
    type: duration
    description: How long the receiver may go without a message. An idle primary sends one every 30 s.
    default: 35s
    min: 1
    max: 86400
  as_its_user:
    type: text_list
    description: The options of setpriv for pg_isready. As another user, it makes the server log a failed login.
    from: >-
      service.?unit.orValue('').startsWith('postgresql@')
      ? ['--reuid=postgres', '--regid=postgres', '--clear-groups', '--reset-env'] : ['--']
    default: ["--"]

diagnose:
  - name: nothing_is_received
    type: sql_query
    recheck: true
    query: >
      SELECT 1 WHERE pg_is_in_recovery() AND NOT EXISTS (SELECT 1 FROM pg_stat_wal_receiver
        WHERE status = 'streaming' AND last_msg_receipt_time > now() - make_interval(secs => $1))
    bind: ["${params.silent_seconds}"]
    expect: result.row_count == 1
  - name: replay_is_current
    type: sql_query
    query: SELECT 1 WHERE pg_is_in_recovery() AND (pg_last_wal_receive_lsn() > pg_last_wal_replay_lsn()) IS NOT TRUE
    expect: result.row_count == 1
  - name: no_wal_process_is_paused
    type: process
    match: { cmdline: "^postgres: ([^ ]+: )?(walreceiver|walsender|archiver)( |$)", state: T, limit: 20 }
    expect: "result.count == 0 ? null : false"
    reason: postgres_wal_process_resume treats that.

pre_execution_checks:
  - use: severity_warrants_action
  - name: standby_can_catch_up
    type: condition
    condition: >-
      !incident.events.exists(e, e.message.matches(
      'replication slot .* does not exist|has already been removed|starting point .* is ahead|timeline .* is not'))
    fail_action: escalate
    reason: The standby must be rebuilt or rewound, or its slot created again.
  - name: receiver
    type: sql_query
    query: >
      SELECT pid, coalesce(substring(conninfo FROM '\mhostaddr\s*=\s*''?([^''\s]+)'),
                           substring(conninfo FROM '\mhost\s*=\s*''?([^''\s]+)'), '') AS host,
             coalesce(substring(conninfo FROM '\mport\s*=\s*''?([0-9,]+)'), '5432') AS port
      FROM pg_stat_activity, current_setting('primary_conninfo') AS conninfo WHERE backend_type = 'walreceiver'
    expect_rows: 1
    fail_action: escalate
    reason: Without a receiver, the primary is rejecting the standby's attempts to connect. The log says why.
  - name: primary_responds
    type: command
    when: checks.receiver.rows[0].host != ''
    argv: [setpriv, "${params.as_its_user}", pg_isready, --username=postgres, --timeout=2,
      "--host=${checks.receiver.rows[0].host}", "--port=${checks.receiver.rows[0].port}"]
    retries: 3
    fail_action: escalate
  - name: still_silent
    type: sql_query
    query: >
      SELECT 1 FROM pg_stat_wal_receiver
      WHERE status = 'streaming' AND last_msg_receipt_time > now() - make_interval(secs => $1)
    bind: ["${params.silent_seconds}"]
    expect_rows: 0

steps:
  - name: resume_receiver
    type: process
    match: { pid: "${checks.receiver.rows[0].pid}", cmdline: "${params.process}", state: T }
    operation: signal
    signal: CONT
  - name: reload_configuration
    type: sql_query
    query: SELECT pg_reload_conf()
    fail_action: warn
    reason: It matters only if `primary_conninfo` was corrected, and it needs a grant.
  - name: end_receiver
    type: process
    match: { pid: "${checks.receiver.rows[0].pid}", cmdline: "${params.process}" }
    operation: signal
    grace: 10s
    reason: The server starts a new one. SIGKILL would restart the whole server.

verification:
  - name: standby_streams
    type: sql_query
    query: >
      SELECT 1 FROM pg_stat_wal_receiver WHERE status = 'streaming' AND last_msg_receipt_time > now() - interval '30s'
    expect_rows: 1
    retries: 30
    hold: 2s
  - use: check_passes

no_rollback_reason: An ended receiver cannot be restored, and the server starts a new one by itself.
