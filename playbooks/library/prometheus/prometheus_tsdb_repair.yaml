metadata:
  name: prometheus_tsdb_repair
  version: "2.0.0"
  summary: Move the damaged part of Prometheus's storage aside, and start it.
  description: >
    Prometheus does not start because its storage is damaged: "opening storage failed", "invalid magic number",
    "corrupted block", "found unsequential head chunk files", "corruption in segment" of the WAL, after a crash, a
    power cut or a full disk. Sets only what is damaged aside, torn blocks, head chunks or the write-ahead log, never
    deletes it, starts Prometheus again and checks that it scrapes; samples of the hours that were set aside are
    missing.
  tags: [prometheus, tsdb, storage, wal]
  impact: change
  idempotent: true
  services: [prometheus]
  aliases: [thanos]
  not_when: [error loading config, no space left on device, lock db directory]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: "prometheus_tsdb_*_corruptions*", direction: above }
      - { metric: "prometheus_tsdb_reloads_failures_total", direction: above }
    logs:
      - "opening storage failed"
      - "found unsequential head chunk files"
      - "corrupted block [0-9A-Z<*>]+"
      - "corruption in segment .*wal"
      - "prometheustsdb(walcorruptions|headtruncationsfailed|reloadfailures)"
  max_route: ask
  scope: service
  max_duration: 15m
  proof: linted
  references: ["https://prometheus.io/docs/prometheus/latest/storage/"]

parameters:
  unit:
    type: text
    description: The server's unit.
    from: service.unit
    default: prometheus.service
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  url:
    type: text
    description: The URL of Prometheus, with its path prefix if it has one.
    from: service.url
    default: http://127.0.0.1:9090
    pattern: https?://[A-Za-z0-9.:/_-]+[A-Za-z0-9]
  data:
    type: text
    description: Its data directory.
    from: service.data_dir
    default: /var/lib/prometheus/metrics2
    pattern: /[A-Za-z0-9_.-]+/[A-Za-z0-9_./-]+
  damaged:
    type: text
    description: The part to move aside. `auto` is the blocks that lack their index or metadata, or else the head chunks.
    default: auto
    one_of: [auto, chunks_head, wal, blocks]
  torn: { obsolete: true }

target:
  unit: "${has(service.unit) || !has(service.restart_command) ? params.unit : null}"
  path: ${params.data}

diagnose:
  - name: log_blames_storage
    type: condition
    condition: >-
      incident.events.exists(e,
      e.message.matches('opening storage failed|unsequential head chunk files|corruption in segment'))
  - name: does_not_respond
    type: command
    when: (service.?software.orValue('') + service.?unit.orValue('') + service.name).matches('(?i)prometheus|thanos')
    argv: [curl, --silent, --insecure, --output, /dev/null, --max-time, "1", "${params.url}/-/healthy"]
    expect_exit: [7, 28, 52, 56]

pre_execution_checks:
  - use: severity_warrants_action
  - name: refuses_connections
    type: command
    argv: [curl, --silent, --insecure, --output, /dev/null, --max-time, "5", "${params.url}/-/healthy"]
    expect_exit: 7
    retries: 2
    retry_delay: 5s
    reason: The storage of a running server must not be touched.
  - name: may_start
    type: condition
    condition: facts.disk.used_percent < 97 && (!has(facts.unit) || !has(facts.unit.keep_stopped_reason))
    fail_action: escalate
    reason: The disk is full, or the unit is meant to stay down.
  - name: incomplete
    type: inspect
    source: files
    path: ${params.data}/01*
    pattern: /01[0-9A-Z]{24}$
    where: item.type == 'directory' && !('index' in item.entries && 'meta.json' in item.entries)
    select: item.path
  - name: blank
    type: inspect
    source: files
    path: ${params.data}/01*/{index,meta.json}
    pattern: /01[0-9A-Z]{24}/[^/]+$
    where: item.size_bytes == 0 || item.text.matches('^\\x00')
    select: item.directory
  - name: damage
    type: value
    values:
      blocks: (checks.incomplete.items + checks.blank.items).distinct()
      part: "params.damaged != 'auto' ? params.damaged : size(result.blocks) > 0 ? 'blocks' : 'chunks_head'"
      paths: "result.part == 'blocks' ? result.blocks : [params.data + '/' + result.part]"
  - name: log_blames_no_other_part
    type: condition
    condition: >-
      !incident.events.exists(e, params.damaged == 'wal' ? e.message.contains('chunks_head') : params.damaged == 'auto'
      && checks.damage.blocks == [] && e.message.matches('storage failed.*block|wal/'))
    fail_action: escalate
    reason: Moving the WAL loses samples, so an operator must choose it with `damaged`.
  - name: damaged
    type: inspect
    source: files
    path: ${checks.damage.paths}
    select: item.path
    expect: result.count > 0
    fail_action: escalate
    reason: An operator must examine any other damage.

steps:
  - { name: stop, type: service, when: has(facts.unit), operation: stop, timeout: 90s }
  - { name: move_aside, type: file, operation: move_aside, path: "${checks.damaged.items}" }
  - { name: start, type: service, operation: restart, timeout: 90s }

# These escalate, because a rollback would replace the files of a running server.
verification:
  - name: is_ready
    type: http_check
    url: ${params.url}/-/ready
    expect_status: [200, 401]
    retries: 60
    retry_delay: 5s
    hold: 30s
    fail_action: escalate
  - name: scrapes_again
    type: http_check
    url: ${params.url}/api/v1/query?query=count(up)
    expect_status: [200, 401]
    expect: result.status == 401 || result.body.contains('"value"')
    retries: 30
    retry_delay: 5s
    fail_action: escalate
