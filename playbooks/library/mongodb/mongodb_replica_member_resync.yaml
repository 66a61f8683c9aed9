metadata:
  name: mongodb_replica_member_resync
  version: "2.0.0"
  summary: Move the data of a stale MongoDB secondary aside, so that it performs an initial sync.
  description: >
    A MongoDB secondary has fallen off the oplog: it stays in RECOVERING, "too stale to catch up", "We are too stale
    to use" or "oplog does not contain our last applied entry" is logged and replication lag grows without end. After
    a person has agreed, stops mongod, empties this member's data directory and starts it, so that it copies
    everything anew from the set. The other members are checked first.
  tags: [mongodb, replication, stale, resync]
  impact: change
  idempotent: false
  proof: proven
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
    from: >-
      has(service.mongodb_url) ? service.mongodb_url :
      'mongodb://127.0.0.1:' + string(service.port) + '/admin?serverSelectionTimeoutMS=3000'
    default: mongodb://127.0.0.1:27017/admin?serverSelectionTimeoutMS=3000
    pattern: "mongodb(\\+srv)?://[A-Za-z0-9._:/?&=,@%-]+"
  data_dir:
    type: text
    description: This member's `dbPath`. It is renamed, and an operator deletes it later.
    from: service.data_dir
    default: /var/lib/mongodb
    pattern: "(/[A-Za-z0-9_@-][A-Za-z0-9_.@-]*)+"

diagnose:
  - name: member_is_too_stale
    type: command
    measures: true
    argv: [mongosh, --quiet, --norc, --json=relaxed, "${params.connect}", --eval, "rs.status()"]
    expect: result.stdout.json().?tooStale.orValue(false)
    timeout: 7s

pre_execution_checks:
  - use: severity_warrants_action
  - name: has_unit
    type: condition
    condition: has(service.unit)
    fail_action: escalate
    reason: Configure the service's `unit`.
  - name: status
    type: command
    argv: [mongosh, --quiet, --norc, --json=relaxed, "${params.connect}", --eval,
      "({ ...rs.status(), pid: Number(db.serverStatus().pid) })"]
    expect: result.stdout.json().?tooStale.orValue(false)
    fail_action: escalate
    reason: A member leaves RECOVERING by itself, unless it has fallen off the oplog.
  - name: set_has_a_primary
    type: condition
    condition: checks.status.stdout.json().members.exists(m, m.stateStr == 'PRIMARY')
    fail_action: escalate
    reason: Without a primary, this member's data may be the last copy.
  - name: member_uses_unit_and_directory
    type: inspect
    source: open_files
    pattern: ^${params.data_dir.quoteRegex()}/mongod[.]lock$
    where: item.unit == facts.unit.name && item.pid == int(checks.status.stdout.json().pid)
    expect: result.count > 0
    fail_action: escalate
    reason: The service's `unit` must run the stale member, and `data_dir` must be its `dbPath`, without links.
  - name: directory
    type: inspect
    source: files
    path: ${params.data_dir}
    select: "{'owner': item.owner + ':' + item.group, 'mode': item.mode}"
  - name: is_no_mount_point
    type: command
    argv: [mountpoint, --quiet, "${params.data_dir}"]
    expect_exit: [1, 32]
    fail_action: escalate
    reason: A mount point cannot be moved aside. Stop mongod, empty the directory and start it again.
  - { name: size, type: command, argv: [du, -sxB1, "${params.data_dir}"], timeout: 2m, fail_action: escalate }
  - name: disk_has_room_for_a_copy
    type: file
    path: ${params.data_dir}
    expect: result.free_bytes > int(checks.size.stdout.words()[0])
    fail_action: escalate
    reason: The stale copy stays on the disk until an operator deletes it.

# An approved `sweep` would spare the files written since the request, and leave a corrupt database.
steps:
  - { name: stop, type: systemd_unit, unit: "${service.unit}", operation: stop, expect_state: inactive, timeout: 5m }
  - { name: move_data_aside, type: file, operation: move_aside, path: "${params.data_dir}" }
  - name: create_directory
    type: file
    operation: directory
    path: ${params.data_dir}
    owner: ${checks.directory.items[0].owner}
    mode: ${checks.directory.items[0].mode}
  - { name: start, type: systemd_unit, unit: "${service.unit}", operation: start, expect_state: active, timeout: 5m }

verification:
  - name: member_is_secondary
    type: command
    argv: [mongosh, --quiet, --norc, --json=relaxed, "${params.connect}", --eval, "rs.status().members"]
    expect: result.stdout.json().exists(m, m.?self.orValue(false) && m.stateStr == 'SECONDARY')
    retries: 60
    retry_delay: 4m
    reason: The initial sync of a large data set takes hours.
