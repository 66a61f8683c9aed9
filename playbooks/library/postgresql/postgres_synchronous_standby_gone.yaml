metadata:
  name: postgres_synchronous_standby_gone
  version: "2.0.0"
  summary: Escalate when PostgreSQL commits wait for a synchronous standby that is gone.
  description: >
    PostgreSQL reads well, and no write is ever confirmed: every COMMIT hangs and waits for a synchronous standby that
    is gone, sessions pile up in wait event SyncRep, "a write was not committed", "canceling the wait for synchronous
    replication due to user request". It waits by design, so that nothing is confirmed that exists only once. Nothing
    is ended, restarted or set; a person brings the standby back, or decides to go on without a second copy.
  tags: [postgresql, replication, synchronous, commit, standby]
  impact: change
  idempotent: true
  services: [postgresql]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: database.connections_active, direction: above }
      - { metric: "pg_stat_activity_max_tx_duration*", direction: above }
    logs:
      - "wait(ing)? for synchronous replication"
      - "SyncRep"
      - "(write|insert|commit)s? .*(not committed|hangs?|timed out)"
  max_route: escalate
  references: [https://www.postgresql.org/docs/current/warm-standby.html#SYNCHRONOUS-REPLICATION]

diagnose:
  - name: commits_wait_for_missing_standby
    type: sql_query
    query: >
      SELECT pid FROM pg_stat_activity
      WHERE wait_event = 'SyncRep' AND query_start < now() - interval '1s'
        AND NOT EXISTS (SELECT 1 FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum'))
    expect: result.row_count > 0
