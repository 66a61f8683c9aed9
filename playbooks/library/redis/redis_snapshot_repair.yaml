metadata:
  name: redis_snapshot_repair
  version: "1.2.0"
  description: >
    Redis refuses writes since its snapshots fail: "MISCONF Redis is configured to save RDB
    snapshots, but it's currently unable to persist to disk", "Background saving error", "Failed
    opening the temp RDB file", permission denied or no space left in its data directory. Gives the
    directory back to the server's user, removes unfinished temp rdb files that dead saves left
    behind, saves anew and checks that it succeeded. Snapshots themselves are never removed.
  tags: [redis, persistence, rdb, bgsave, snapshot]
  impact: change
  idempotent: true
  services: [redis, valkey]
  aliases: [keydb]
  not_when:
    - can't save in background fork cannot allocate memory
    - read-only file system after disk errors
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
  connect:
    type: text_list
    description: How redis-cli reaches the server.
    from: "has(service.redis_connect) ? service.redis_connect : ['-h', service.?host.orValue('127.0.0.1'), '-p', string(service.port)]"
    default: ["-h", "127.0.0.1", "-p", "6379"]
  directory:
    type: text
    description: Where the server keeps its snapshots, its setting `dir`.
    from: service.data_dir
    default: /var/lib/redis
    pattern: "/[A-Za-z0-9_.@-]+(/[A-Za-z0-9_.@-]+)+"
  owner:
    type: text
    description: The user that the server runs as, to whom the directory belongs.
    from: service.user
    default: redis
    pattern: "[a-z_][a-z0-9_-]*"
  unfinished_minutes:
    type: integer
    description: A temp file that nobody has written for longer than this was left by a dead save.
    default: 10
    min: 0
    max: 10080
  mount:
    type: text
    description: The file system that the incident is about, if it is about one.
    from: incident.labels.mount
    default: ""
    pattern: "(/[A-Za-z0-9_.@/-]*)?"

diagnose:
  - name: its_last_save_failed
    measures: true
    type: command
    when: "!has(service.port) || (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(redis|valkey|keydb|dragonfly)') || service.?port.orValue(0) == 6379 || has(service.redis_connect)"
    argv: [timeout, "1", redis-cli, "${params.connect}", --raw, INFO, persistence]
    expect: result.stdout.contains('rdb_last_bgsave_status:err')
  - name: nothing_else_fills_its_disk
    type: command
    when: >-
      params.mount != '' && size(incident.top_consumers) > 0 &&
      incident.top_consumers[0].name.matches('/(logs?|tmp|crash|coredumps?)(/|$)')
    argv: [df, --output=pcent, "${params.mount}"]
    expect: "result.stdout.matches('(9[89]|100)%') ? false : null"
    reason: Room has to be made first, by a playbook that knows what may go.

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
  - name: its_last_save_failed_indeed
    type: command
    argv: [timeout, "5", redis-cli, "${params.connect}", --raw, INFO, persistence]
    expect: result.stdout.contains('rdb_last_bgsave_status:err') && result.stdout.contains('loading:0')
    timeout_seconds: 10
    reason: Where saving works nothing is to be done.
  - name: it_saves_in_this_directory
    type: command
    argv: [timeout, "5", redis-cli, "${params.connect}", --raw, CONFIG, GET, dir]
    expect: result.stdout.endsWith(params.directory)
    timeout_seconds: 10
    fail_action: escalate
    reason: Configure `data_dir` of this service as the server's `dir`.
  - name: whose_directory_it_is
    type: command
    argv: [stat, -c, "%U %a", "${params.directory}"]
    timeout_seconds: 5
    fail_action: escalate

steps:
  - name: give_it_back_to_the_server
    type: command
    when: "!steps.whose_directory_it_is.stdout.startsWith(params.owner + ' ')"
    argv: [chown, "${params.owner}:", "${params.directory}"]
    timeout_seconds: 10
    fail_action: escalate
  - name: let_its_owner_write
    type: command
    argv: [chmod, "u+rwx", "${params.directory}"]
    timeout_seconds: 10
    fail_action: escalate
  - name: remove_unfinished_saves
    type: command
    argv: [find, "${params.directory}", -xdev, -mindepth, "1", -maxdepth, "1", -type, f, -name, "temp-*.rdb", -mmin, "+${params.unfinished_minutes}", -delete]
    timeout_seconds: 60
    fail_action: escalate
    reason: A save writes temp-PID.rdb and renames it when it is complete; what still has that name
      and is not written any more is no snapshot.
  - name: who_could_be_saving
    type: command
    argv: [pgrep, -d, "|", "redis|valkey|keydb"]
    fail_action: warn
    timeout_seconds: 10
  - name: remove_those_of_dead_saves
    type: command
    when: steps.?who_could_be_saving.?stdout.orValue('') != ''
    argv: [find, "${params.directory}", -xdev, -maxdepth, "1", -regextype, posix-extended, -type, f, -regex, ".*/temp-[0-9]+[.]rdb",
      "!", -regex, ".*/temp-(${steps.who_could_be_saving.stdout.trim()})[.]rdb", -delete]
    timeout_seconds: 60
    fail_action: escalate
    reason: The process whose number it bears is gone, however young the file is.
  - name: save_anew
    type: command
    argv: [timeout, "10", redis-cli, "${params.connect}", --raw, BGSAVE]
    expect: "result.stdout.matches('Background saving|already in progress')"
    timeout_seconds: 15
    retries: 5
    retry_delay: 2s
    fail_action: escalate
  # What was in its way may go a moment later than this came.
  - name: how_it_went
    type: command
    argv: [timeout, "5", redis-cli, "${params.connect}", --raw, INFO, persistence]
    expect: result.stdout.contains('rdb_bgsave_in_progress:0')
    timeout_seconds: 10
    retries: 30
    retry_delay: 100ms
    fail_action: warn
  - name: give_it_a_moment
    type: wait
    when: steps.?how_it_went.?stdout.orValue('').contains('rdb_last_bgsave_status:err')
    duration: 3s
  - name: save_once_more
    type: command
    when: steps.?how_it_went.?stdout.orValue('').contains('rdb_last_bgsave_status:err')
    argv: [timeout, "10", redis-cli, "${params.connect}", --raw, BGSAVE]
    timeout_seconds: 15
    fail_action: warn

verification:
  - name: the_save_succeeded
    type: command
    argv: [timeout, "5", redis-cli, "${params.connect}", --raw, INFO, persistence]
    expect: result.stdout.contains('rdb_last_bgsave_status:ok') && result.stdout.contains('rdb_bgsave_in_progress:0')
    timeout_seconds: 10
    retries: 60
    retry_delay: 2s
    hold: 2s
  - name: a_write_succeeds
    type: command
    argv: [timeout, "5", redis-cli, "${params.connect}", --raw, SET, "hale:write-probe", "1", PX, "1000"]
    expect: result.stdout.contains('OK')
    timeout_seconds: 10
    retries: 3
    retry_delay: 1s

no_rollback_reason: The directory is the server's own, and what was removed was never a snapshot.
