metadata:
  name: disk_log_cleanup
  version: "2.1.0"
  summary: Compress rotated logs, and cut oversized logs to their last 4 MiB.
  description: >
    A disk fills up because of log files: a runaway log grows without end, debug logging was left
    on, rotation does not work, /var/log takes gigabytes and "No space left on device" comes near.
    Cuts oversized log files to their last megabytes in place, so that writers keep their handle,
    and compresses rotated ones. Only log files are touched, and the end of each is kept.
  tags: [disk, logs, cleanup, rotation]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the disk is full of database files, WAL, mail, uploads or backups
    - logs are kept by law and are not shipped elsewhere
  signature:
    series:
      - { metric: "system.disk_usage_percent", direction: above }
      - { metric: "system.disk_free_bytes", direction: below }
      - { metric: "disk.directory_bytes", direction: above }
      - { metric: "log.lines", direction: above }
      - { metric: "node_filesystem_avail_bytes*", direction: below }
    logs:
      - "no space left on device"
      - "error writing to (log|file)"
      - "log file .* too large"
      - "log files? [0-9.]+ [kMGT]?B under "
      - "\\.log [0-9.]+ [kMGT]?B under "
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man2/ftruncate.2.html

parameters:
  directory:
    type: text
    description: The log directory. By default the service's, or the largest on the disk that is named for logs.
    from: >-
      has(service.log_dir) ? service.log_dir :
      incident.top_consumers.filter(c, c.name.matches('/logs?(/|$)|^/(run|tmp)(/|$)'))[0].name
    default: /var/log
    pattern: "/[A-Za-z0-9_.@/-]+[A-Za-z0-9_.@-]"
  full_percent:
    type: number
    description: The disk usage from which logs are cut. With 0, they are cut however much space is free.
    default: 80
    min: 0
    max: 99
  names:
    type: text
    description: The names of logs, as globs separated by commas. If empty, the usual names such as `*.log`.
    default: ""
    pattern: "[A-Za-z0-9_.*?,-]*"
  turned: { obsolete: true }

target: { path: "${params.directory}", log_names: "${params.names}" }

# facts.log_files leaves out audit trails, data that resembles logs, and logs under a hold or a long retention.
diagnose:
  - { name: logs_take_the_space, type: condition, condition: facts.log_files.is_significant }
  - name: disk_is_full
    type: condition
    when: facts.log_files.is_significant
    condition: facts.disk.used_percent >= params.full_percent
    measures: true
    recheck: true
    reason: While there is space, whoever turned on debug logging may want to read it.

pre_execution_checks:
  - name: logs_may_be_shrunk
    type: condition
    condition: facts.log_files.bytes > 0
    fail_action: escalate
    reason: The logs are small, or must be kept. `facts.log_files.holds` lists the reasons.
  - name: disk_is_still_full
    type: condition
    when: size(incident.anomalies) > 0
    condition: facts.disk.used_percent >= params.full_percent

steps:
  - name: compress_closed_logs
    type: file
    when: size(facts.log_files.closed) > 0
    operation: compress
    path: ${facts.log_files.closed}
    timeout: 2m
    fail_action: warn
  - name: cut_oversized_logs
    type: file
    when: size(facts.log_files.oversized) > 0
    operation: truncate
    path: ${facts.log_files.oversized}
    min_bytes: 16MiB
    keep_bytes: 4MiB
    timeout: 2m

verification:
  - name: no_log_is_oversized
    type: condition
    condition: size(facts.log_files.oversized) <= steps.?cut_oversized_logs.?left_alone.orValue(0)
    reason: A log that a process has yet to read is left alone.
  - use: disk_has_room

no_rollback_reason: What was cut from a log is gone. Its end is kept, and the record names the files.
