metadata:
  name: prometheus_tsdb_repair
  version: "1.1.2"
  description: >
    Prometheus does not start because its storage is damaged: "opening storage failed", "invalid
    magic number", "corrupted block", "found unsequential head chunk files", "corruption in segment"
    of the WAL, after a crash, a power cut or a full disk. Sets only what is damaged aside, torn
    blocks, head chunks or the write-ahead log, never deletes it, starts Prometheus again and checks
    that it scrapes; samples of the hours that were set aside are missing.
  tags: [prometheus, tsdb, storage, wal]
  impact: change
  idempotent: true
  services: [prometheus]
  aliases: [thanos]
  not_when:
    - error loading config
    - no space left on device
    - lock db directory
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
  references:
    - https://prometheus.io/docs/prometheus/latest/storage/

parameters:
  unit:
    type: text
    description: The unit of Prometheus, where systemd runs the host.
    from: service.unit
    default: prometheus.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  url:
    type: text
    description: Where Prometheus is, with its path prefix if it has one.
    from: service.url
    default: http://127.0.0.1:9090
    pattern: "https?://[A-Za-z0-9.:/_-]+[A-Za-z0-9]"
  data:
    type: text
    description: Its data directory.
    from: service.data_dir
    default: /var/lib/prometheus/metrics2
    pattern: "/[A-Za-z0-9_.-]+/[A-Za-z0-9_./-]+"
  damaged:
    type: text
    description: What is set aside. Of blocks, only those without a readable index or description.
    from: >-
      incident.events.exists(e, e.message.matches('opening storage failed.*block')) ? 'blocks' :
      incident.events.exists(e, e.message.contains('wal/') && !e.message.contains('chunks_head')) ? 'wal' : 'chunks_head'
    default: chunks_head
    one_of: [chunks_head, wal, blocks]
  torn:
    type: text_list
    description: What find takes for a torn block. What a power cut leaves of a file is empty or begins with zeros.
    default: ["-type", "d", "-regextype", "posix-extended", "-regex", ".*/01[0-9A-Z]{24}", "(",
      "!", "-exec", "test", "-s", "{}/index", ";", "-o", "!", "-exec", "test", "-s", "{}/meta.json", ";", "-o",
      "-exec", "cmp", "--silent", "--bytes=4", "{}/index", "/dev/zero", ";", "-o",
      "-exec", "cmp", "--silent", "--bytes=1", "{}/meta.json", "/dev/zero", ";", ")"]

diagnose:
  - name: its_storage_is_blamed
    type: condition
    condition: incident.events.exists(e, e.message.matches('opening storage failed|unsequential head chunk files|corruption in segment'))
  - name: it_does_not_answer
    type: command
    when: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(prometheus|thanos)')"
    argv: [curl, --silent, --insecure, --output, /dev/null, --max-time, "1", "${params.url}/-/healthy"]
    expect_exit: [7, 28, 52, 56]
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
    condition: incident.severity in ['warning', 'critical']
  - name: it_is_down
    type: command
    argv: [curl, --silent, --insecure, --output, /dev/null, --max-time, "5", "${params.url}/-/healthy"]
    expect_exit: [7, 28, 52, 56]
    timeout_seconds: 8
    retries: 2
    retry_delay: 5s
    reason: The storage of a running server is not touched.
  - name: it_is_there
    type: file
    path: "${params.data}/${params.damaged == 'blocks' ? '*' : params.damaged}/*"
    operation: stat
    expect: result.exists && result.used_percent < 97.0
    fail_action: escalate
    reason: On a full disk it is the disk that has to be helped first.
  - name: torn_blocks
    type: command
    when: params.damaged == 'blocks'
    argv: [find, "${params.data}", -mindepth, "1", -maxdepth, "1", "${params.torn}", -print]
    expect: result.stdout != ''
    timeout_seconds: 60
    fail_action: escalate
    reason: A block that is damaged deeper inside has to be looked at by a person.
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run.

steps:
  - name: stop_it
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: stop
    timeout_seconds: 90
    fail_action: escalate
    reason: So that systemd does not start it in the middle.
  - name: set_torn_blocks_aside
    type: command
    when: params.damaged == 'blocks'
    argv: [find, "${params.data}", -mindepth, "1", -maxdepth, "1", "${params.torn}", -exec, mv, --no-clobber, --no-target-directory, "{}", "{}.${incident.id}", ";"]
    timeout_seconds: 60
    fail_action: escalate
    reason: Under another name Prometheus passes over it; all other blocks stay.
  - name: set_it_aside
    type: command
    when: params.damaged != 'blocks'
    argv: [mv, --no-clobber, --no-target-directory, "${params.data}/${params.damaged}", "${params.data}/${params.damaged}.${incident.id}"]
    timeout_seconds: 30
    fail_action: escalate
  - name: forget_its_failures
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: reset_failed
    timeout_seconds: 20
    fail_action: warn
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 90
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit) && has(service.restart_command)"
    argv: ["${service.restart_command}"]
    timeout_seconds: 90
    fail_action: escalate

verification:
  - name: it_is_ready
    type: http_check
    url: ${params.url}/-/ready
    expect_status: [200, 401]
    timeout_seconds: 5
    retries: 60
    retry_delay: 5s
    hold: 30s
    fail_action: escalate
  - name: it_scrapes_again
    type: http_check
    url: ${params.url}/api/v1/query?query=count(up)
    expect_status: [200, 401]
    expect: result.status == 401 || result.body.contains('"value"')
    timeout_seconds: 10
    retries: 30
    retry_delay: 5s
    fail_action: escalate

no_rollback_reason: What was set aside lies beside the rest under the incident's name; with it in
  place the server did not start.
