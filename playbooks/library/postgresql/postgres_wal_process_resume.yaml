metadata:
  name: postgres_wal_process_resume
  version: "1.1.0"
  description: >
    A PostgreSQL standby is behind and takes nothing any more,
    with no error in the log: the walreceiver, a walsender or the archiver is frozen by
    SIGSTOP while the rest of the server answers. Lets that process go on.
  tags: [postgresql, replication, standby, lag, frozen]
  impact: routine
  idempotent: true
  proof: proven
  services: [postgresql]
  not_when:
    - the whole server is held still for a copy
    - replay itself is held or throttled
  signature:
    series:
      - { metric: database.replication_lag_seconds, direction: above }
      - { metric: database.replicas, direction: below }
      - { metric: check.state, direction: above }
    logs:
      - "(replica|replication|standby).*(lag|behind)"
      - "(standby|replica).*(no longer|not|stopped) (streams|streaming|receiv)"
      - "terminating wal(sender|receiver) .*timeout"
  max_route: execute
  scope: host
  max_duration: 5m
  references:
    - https://www.postgresql.org/docs/current/monitoring-ps.html

diagnose:
  - name: a_process_that_moves_wal_is_stopped
    measures: true
    type: process
    operation: count
    match: { cmdline: "^postgres: ([^ ]+: )?(walreceiver|walsender|archiver)( |$)", state: T, limit: 20 }
    expect: result.count > 0
    weight: decisive
  - name: the_rest_of_the_server_runs
    type: process
    operation: count
    match: { cmdline: "^([^ ]*/(postgres|postmaster)( |$)|postgres: .*checkpointer)", state: T, limit: 20 }
    expect: "result.count == 0 ? null : false"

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
  - name: database_answers
    type: sql_query
    new_connection: true
    query: SELECT 1
    expect_rows: 1
    timeout_seconds: 5
    fail_action: escalate
  - name: nobody_takes_a_copy
    type: process
    operation: count
    match: { cmdline: "^([^ ]*/)?(pg_dump(all)?( |$)|(cp|tar|rsync|restic|borg) .*(postgres|pgsql|pgdata))", limit: 200 }
    expect: result.count == 0
    fail_action: escalate
    reason: Whoever stopped it may be saving what the primary has lost.
  - name: it_is_still_stopped
    type: process
    operation: count
    match: { cmdline: "^postgres: ([^ ]+: )?(walreceiver|walsender|archiver)( |$)", state: T, limit: 20 }
    expect: result.count > 0

steps:
  - name: let_it_go_on
    type: process
    operation: signal
    signal: CONT
    match: { cmdline: "^postgres: ([^ ]+: )?(walreceiver|walsender|archiver)( |$)", state: T, limit: 20 }

verification:
  - name: it_runs
    type: process
    operation: count
    match: { cmdline: "^postgres: ([^ ]+: )?(walreceiver|walsender|archiver)( |$)", state: T, limit: 20 }
    expect: result.count == 0
    retries: 3
    hold: 1s
  - name: the_check_is_content
    type: metric_check
    when: "incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))"
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 60
    retry_delay: 1s

no_rollback_reason: The process goes on where it stood.
