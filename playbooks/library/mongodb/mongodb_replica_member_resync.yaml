metadata:
  name: mongodb_replica_member_resync
  version: "2.0.0"
  summary: Delete the data of a stale MongoDB secondary, so that it performs an initial sync.
  description: >
    A MongoDB secondary has fallen off the oplog: it stays in RECOVERING, "too stale to catch up", "We are too stale
    to use" or "oplog does not contain our last applied entry" is logged and replication lag grows without end. After
    a person has agreed, stops mongod, empties this member's data directory and starts it, so that it copies
    everything anew from the set. The other members are checked first.
  tags: [mongodb, replication, stale, resync]
  impact: change
  idempotent: false
  services: [mongodb]
  not_when:
    - primary is not known
    - majority of members is down
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: mongodb_mongod_replset_member_replication_lag, direction: above }
      - { metric: mongodb_rs_members_state, direction: above }
    logs:
      - "too stale to (catch up|use)"
      - "oplog .*(does not contain|no longer)"
      - "member .* RECOVERING"
  max_route: ask
  scope: service
  max_duration: 5h
  references:
    - https://www.mongodb.com/docs/manual/tutorial/resync-replica-set-member/

parameters:
  connect:
    type: text
    description: The connection string for mongosh.
    from: service.mongodb_url
    default: mongodb://127.0.0.1:27017/admin?serverSelectionTimeoutMS=3000
    pattern: "mongodb(\\+srv)?://[A-Za-z0-9._:/?&=,@%-]+"
  data_dir:
    type: text
    description: This member's `dbPath`. Everything in it is deleted.
    from: service.data_dir
    pattern: "/[A-Za-z0-9_.@-]+(/[A-Za-z0-9_.@-]*(mongo|db)[A-Za-z0-9_.@-]*)+"

diagnose:
  - name: member_recovers_beside_primary
    type: command
    argv: [mongosh, --quiet, --norc, --json=relaxed, "${params.connect}", --eval, "rs.status().members"]
    expect: >-
      result.stdout.json().exists(m, m.?self.orValue(false) && m.stateStr == 'RECOVERING') &&
      size(result.stdout.json().filter(m, m.stateStr == 'PRIMARY')) == 1
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: has_unit
    type: condition
    condition: has(service.unit)
    fail_action: escalate
    reason: Configure the service's `unit`.
  - name: member_still_recovers_beside_primary
    type: command
    argv: [mongosh, --quiet, --norc, --json=relaxed, "${params.connect}", --eval, "rs.status().members"]
    expect: >-
      result.stdout.json().exists(m, m.?self.orValue(false) && m.stateStr == 'RECOVERING') &&
      size(result.stdout.json().filter(m, m.stateStr == 'PRIMARY')) == 1
    timeout: 10s
    fail_action: escalate
  - name: member_is_too_stale
    type: condition
    condition: incident.events.exists(e, e.message.matches('(?i)too stale'))
    fail_action: escalate
    reason: A member leaves RECOVERING by itself, unless it has fallen off the oplog.

steps:
  - { name: stop, type: systemd_unit, unit: "${service.unit}", operation: stop, expect_state: inactive, timeout: 5m }
  - name: delete_data
    type: file
    operation: sweep
    path: ${params.data_dir}
    where: "true"
    timeout: 30m
  - { name: start, type: systemd_unit, unit: "${service.unit}", operation: start, expect_state: active, timeout: 5m }

verification:
  - name: member_syncs_or_is_secondary
    type: command
    argv: [mongosh, --quiet, --norc, --json=relaxed, "${params.connect}", --eval, "rs.status().members"]
    expect: result.stdout.json().exists(m, m.?self.orValue(false) && m.stateStr in ['SECONDARY', 'STARTUP2'])
    timeout: 10s
    retries: 60
    retry_delay: 10s
    hold: 30s
    reason: STARTUP2 is the state during an initial sync.

no_rollback_reason: The deleted copy cannot be restored. The initial sync copies the data from another member.
