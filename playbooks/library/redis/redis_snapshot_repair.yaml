metadata:
  name: redis_snapshot_repair
  version: "2.0.0"
  summary: Make Redis's data directory writable, remove unfinished snapshots and save again.
  description: >
    Redis refuses writes since its snapshots fail: "MISCONF Redis is configured to save RDB snapshots, but it's
    currently unable to persist to disk", "Background saving error", "Failed opening the temp RDB file", permission
    denied or no space left in its data directory. Gives the directory back to the server's user, removes unfinished
    temp rdb files that dead saves left behind, saves anew and checks that it succeeded. Snapshots themselves are
    never removed.
  tags: [redis, persistence, rdb, bgsave, snapshot]
  impact: change
  idempotent: true
  services: [redis, valkey]
  aliases: [keydb]
  not_when: [can't save in background fork cannot allocate memory, read-only file system after disk errors]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: redis_rdb_last_bgsave_status, direction: below }
      - { metric: redis_rdb_changes_since_last_save, direction: above }
    logs:
      - "background saving error"
      - "MISCONF"
      - "failed opening the (temp )?RDB file"
      - "write error (while )?saving DB (on|to) disk"
      - "rdb_last_bgsave_status:? ?err"
  max_route: execute
  scope: service
  max_duration: 10m
  proof: proven
  references:
    - https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/
    - https://redis.io/docs/latest/commands/bgsave/

parameters:
  connect: { type: text_list, from: service.redis_connect, default: [], description: The options of redis-cli. }
  directory:
    type: text
    description: The server's `dir`.
    from: service.data_dir
    default: /var/lib/redis
    pattern: "/[A-Za-z0-9_.@-]+(/[A-Za-z0-9_.@-]+)+"
  owner:
    type: text
    description: The system user that the server runs as.
    from: service.user
    default: redis
    pattern: "[a-z_][a-z0-9_-]*"
  unfinished_minutes: { type: integer, default: 10, min: 0, max: 10080, description: When a temp file is abandoned. }
  mount:
    type: text
    description: The file system that the incident is about, if any.
    from: incident.labels.mount
    default: ""
    pattern: "(/[A-Za-z0-9_.@/-]*)?"

target:
  redis_connect: ${params.connect}
  path: "${params.mount != '' ? params.mount : params.directory}"

diagnose:
  - name: last_save_failed
    type: redis_command
    measures: true
    argv: [INFO, persistence]
    expect: result.info.rdb_last_bgsave_status == 'err'
  - name: nothing_else_fills_the_disk
    type: condition
    when: >-
      params.mount != '' && size(incident.top_consumers) > 0 && facts.disk.used_percent > 97 &&
      incident.top_consumers[0].name.matches('/(logs?|tmp|crash|coredumps?)(/|$)')
    condition: facts.disk.used_percent <= 97
    reason: Another playbook must free space first.

pre_execution_checks:
  - use: severity_warrants_action
  - name: server
    type: redis_command
    argv: [INFO]
    expect: result.info.rdb_last_bgsave_status == 'err' && result.info.loading == 0
  - name: saves_in_this_directory
    type: redis_command
    argv: [CONFIG, GET, dir]
    expect: result.config.dir == params.directory
    fail_action: escalate
    reason: Set the service's `data_dir` to the server's `dir`.
  - name: runs_as_the_owner
    type: inspect
    source: processes
    where: item.pid == checks.server.info.process_id
    select: item.owner
    expect: result.items == [params.owner]
    fail_action: escalate
    reason: Set the service's `user`. A server on another host has its directory there.

steps:
  - { name: restore_owner, type: file, operation: owner, path: "${params.directory}", owner: "${params.owner}" }
  - { name: restore_mode, type: file, operation: mode, path: "${params.directory}", mode: u+rwx }
  - name: unfinished
    type: inspect
    source: files
    path: ${params.directory}/temp-*.rdb
    where: item.type == 'file' && item.age_seconds > params.unfinished_minutes * 60 && !item.is_open
    select: item.path
    reason: A save renames its temp file when it is complete, so these are not snapshots.
  - { name: delete_unfinished, type: file, operation: delete, path: "${steps.unfinished.items}" }
  - name: save
    type: redis_command
    writes: true
    argv: [BGSAVE, SCHEDULE]
    fail_action: warn
    reason: It is refused while Redis's own retry is running. The verification covers both.

verification:
  - use: redis_save_succeeds
  - use: redis_accepts_writes
    when: checks.server.info.role == 'master'
    fail_action: escalate
    reason: Saving works again, and a rollback would break it.

no_rollback_reason: The owner and mode are restored automatically. The deleted files were incomplete and unusable.
