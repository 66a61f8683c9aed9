metadata:
  name: old_rotated_logs_delete
  version: "2.0.0"
  summary: Delete compressed logs older than 30 days, and then older than 14 days if the disk stays full.
  description: >
    A disk is full of rotated, compressed log files of past months that nothing prunes: app.log.57.gz,
    access.log-20240131.gz; disk usage is near 100 percent and writes fail with "No space left on device". Deletes
    those that are older than a month, and if that is not enough those older than two weeks; never audit trails, or
    what is to be kept.
  tags: [disk, logs, rotation, retention, cleanup]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the disk is out of inodes
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: disk.directory_bytes, direction: above }
    logs:
      - "no space left on device"
      - "^(log files|\\S+[.]gz) [0-9.]+ [kMGT]?B under "
  max_route: execute
  scope: host
  max_duration: 10m
  references:
    - https://man7.org/linux/man-pages/man8/logrotate.8.html

parameters:
  directory:
    type: text
    description: The log directory. By default the largest on the disk that is the service's or is named for logs.
    from: >-
      incident.top_consumers.filter(c, c.name.matches('/logs?(/|$)') || c.name == service.?log_dir.orValue(''))[0].name
    default: /var/log
    pattern: "/[A-Za-z0-9_.@/-]+[A-Za-z0-9_.@-]"
  packed: { obsolete: true }

target: { path: "${params.directory}" }

# facts.old_logs leaves out audit and business records, and logs under a hold, a long retention or in use.
diagnose:
  - name: old_logs_fill_the_disk
    type: condition
    condition: facts.old_logs.is_significant && facts.disk.used_percent >= 90
    weight: decisive

pre_execution_checks:
  - { name: disk_is_full, type: condition, condition: facts.disk.used_percent >= 90 }
  - name: no_compliance_rules
    type: condition
    condition: "!has(tags.compliance)"
    fail_action: escalate
    reason: Hale does not know how long such a host must keep its logs.
  - name: logs_may_be_deleted
    type: condition
    condition: size(facts.old_logs.files) > 0
    fail_action: escalate
    reason: There are no old logs, or they must be kept. `facts.old_logs.holds` lists the reasons.

steps:
  - name: delete_after_30_days
    type: file
    operation: delete
    path: ${facts.old_logs.files.map(f, f.path)}
    older_than: 31d
    timeout: 4m
  - { name: measure_again, type: facts }
  - name: delete_after_14_days
    type: file
    when: facts.disk.used_percent >= 90
    operation: delete
    path: ${facts.old_logs.files.map(f, f.path)}
    older_than: 15d
    timeout: 4m

verification:
  - use: disk_has_room
    with: { below_percent: 90 }

no_rollback_reason: The old logs are gone. The record names them.
