metadata:
  name: global_lock_behind_service
  version: "2.0.0"
  summary: Escalate when an application's writes wait for a backup's or a job's MySQL lock.
  description: >
    A shop, site or API runs but answers with HTTP status 500, 503 or 504, or not in time, its health check fails, and
    a restart would not help: it can read its database on the same host, and each write waits, "Waiting for global
    read lock", "Waiting for backup lock", since a backup or dump has locked all tables of MariaDB or MySQL, or a job
    at work has locked one. Whoever ends it has no backup; a person decides whether the service waits for it, and has
    it made without a lock the next time.
  tags: [locks, database, dependency, backup, dump, global read lock]
  impact: change
  idempotent: true
  services: []
  not_when:
    - the service does not run
    - the database is down
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
    events:
      - { kind: health_check_failed, cause: [http_status, timeout] }
    logs:
      - "(database|query|statement|lock wait) .*time(d )?-?out"
      - "waiting for (global read|backup) lock"
  max_route: escalate
  references:
    - https://mariadb.com/kb/en/mariadb-dump/

parameters:
  client:
    type: text
    description: The application's database user, or empty for any user.
    from: >-
      incident.events.exists(e, e.kind == 'health_check_failed' && e.fields.cause == 'http_status') ? '' : service.name
    default: ""
    pattern: "[A-Za-z0-9_.@-]*"
  locked_out: { obsolete: true }

diagnose:
  - use: mysql_is_ready
  - name: waits_for_backup_or_job
    type: mysql_query
    recheck: true
    query: >
      SELECT w.id FROM information_schema.processlist w
      WHERE ? IN ('', w.user) AND (
        w.state RLIKE '^Waiting for (global read|backup) lock'
        OR w.state = 'Waiting for table metadata lock'
          AND NOT EXISTS (SELECT 1 FROM information_schema.innodb_trx WHERE trx_query IS NULL)
          AND EXISTS (SELECT 1 FROM information_schema.processlist p
                      WHERE p.command = 'Query' AND p.db = w.db AND p.user <> w.user
                        AND p.time >= GREATEST(w.time, 1) AND COALESCE(p.state, '') NOT LIKE 'Waiting for%'))
      LIMIT 1
    bind: ["${params.client}"]
    expect: result.row_count > 0
    timeout: 3500ms
    reason: It waits for a global lock, or for a table behind an older statement while no transaction is idle.
  - { name: application_runs, type: condition, when: has(facts.unit), condition: facts.unit.is_active }
