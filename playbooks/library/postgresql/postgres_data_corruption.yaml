metadata:
  name: postgres_data_corruption
  version: "2.0.0"
  summary: Escalate when PostgreSQL reports damaged data.
  description: >
    PostgreSQL reads damaged data: "invalid page in block", "page verification failed, calculated checksum", "could
    not read block", "missing chunk number for toast value", "could not locate a valid checkpoint record" or "PANIC"
    while it recovers. Every automatic step, a restart too, can make the loss greater: the server is left as it is,
    and a person decides about a copy, the standby or a restore.
  tags: [postgresql, corruption, checksum, panic, data-loss]
  impact: change
  idempotent: true
  services: [postgresql]
  signature:
    series:
      - { metric: log.errors, direction: above }
      - { metric: "pg_stat_database_checksum_failures*", direction: above }
    logs:
      - "invalid page in block [0-9]+"
      - "page verification failed, calculated checksum"
      - "could not read block [0-9]+ in file"
      - "missing chunk number [0-9]+ for toast value"
      - "could not locate a valid checkpoint record"
      - "PANIC:.*(WAL|checkpoint|xlog)"
  max_route: escalate
  references: [https://www.postgresql.org/docs/current/checksums.html]

parameters:
  damage:
    type: text
    description: A regular expression for reports of damage.
    default: "(?i)invalid page|checksum|could not read block|chunk number|checkpoint record|PANIC|corrupt(ion|ed data)"

diagnose:
  - name: damage_is_reported
    type: condition
    condition: >-
      incident.title.matches(params.damage) || incident.events.exists(e, e.message.matches(params.damage)) ||
      incident.anomalies.exists(a, a.metric.matches(params.damage))
