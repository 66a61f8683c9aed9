metadata:
  name: mongodb_replica_member_resync
  version: "1.0.1"
  description: >
    A MongoDB secondary has fallen off the oplog: it stays in RECOVERING, "too stale to catch
    up", "We are too stale to use" or "oplog does not contain our last applied entry" is logged
    and replication lag grows without end. After a person has agreed, stops mongod, empties this
    member's data directory and starts it, so that it copies everything anew from the set. The
    other members are checked first.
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
    description: How mongosh reaches the server.
    from: service.mongodb_url
    default: mongodb://127.0.0.1:27017/admin?serverSelectionTimeoutMS=3000
    pattern: "mongodb(\\+srv)?://[A-Za-z0-9._:/?&=,@%-]+"
  data_dir:
    type: text
    description: This member's dbPath. There is no guess.
    from: service.data_dir
    pattern: "/[A-Za-z0-9_.@-]+(/[A-Za-z0-9_.@-]*(mongo|db)[A-Za-z0-9_.@-]*)+"

diagnose:
  - name: it_recovers_and_the_others_are_well
    type: command
    argv: [mongosh, --quiet, --norc, "${params.connect}", --eval, "const m = rs.status().members; (m.find(x => x.self).state === 3 && m.filter(x => x.state === 1).length === 1) ? 'stale' : 'other'"]
    expect: result.stdout.contains('stale')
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
  - name: grave_enough
    type: condition
    condition: "incident.severity in ['warning', 'critical']"
  - name: its_unit_is_known
    type: condition
    condition: has(service.unit)
    fail_action: escalate
    reason: Configure `unit` of this service.
  - name: it_recovers_and_the_others_are_well_now
    type: command
    argv: [mongosh, --quiet, --norc, "${params.connect}", --eval, "const m = rs.status().members; (m.find(x => x.self).state === 3 && m.filter(x => x.state === 1).length === 1) ? 'stale' : 'other'"]
    expect: result.stdout.contains('stale')
    timeout_seconds: 10
    fail_action: escalate
    reason: Only a member in RECOVERING beside a working primary may be emptied.
  - name: it_said_that_it_is_too_stale
    type: condition
    condition: incident.events.exists(e, e.message.matches('(?i)too stale'))
    fail_action: escalate
    reason: RECOVERING alone passes by itself; only one that is off the oplog has to copy anew.

steps:
  - name: stop_this_member
    type: systemd_unit
    unit: ${service.unit}
    operation: stop
    expect_state: inactive
    timeout: 5m
    fail_action: escalate
  - name: empty_its_data_directory
    type: command
    argv: [find, "${params.data_dir}", -xdev, -mindepth, "1", -delete]
    timeout: 30m
    fail_action: escalate
    reason: Its data is a stale copy of what the primary holds.
  - name: start_it_empty
    type: systemd_unit
    unit: ${service.unit}
    operation: start
    expect_state: active
    timeout: 5m
    fail_action: escalate

verification:
  - name: it_copies_or_is_a_secondary
    type: command
    argv: [mongosh, --quiet, --norc, "${params.connect}", --eval, "const s = rs.status().members.find(x => x.self).state; [2, 5].includes(s) ? 'well' : 'state ' + s"]
    expect: result.stdout.contains('well')
    timeout_seconds: 10
    retries: 60
    retry_delay: 10s
    hold: 30s

no_rollback_reason: The stale copy is gone; the set holds the data, and the initial sync brings it back.
