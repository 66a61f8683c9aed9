metadata:
  name: file_handles_max_raise
  version: "1.1.0"
  description: >
    The whole system runs out of file handles: "VFS: file-max limit 65536 reached", ENFILE, "Too many
    open files in system" in programs that have little open themselves, file-nr is close to file-max.
    Raises fs.file-max until the next boot, so that everything works while the one who holds them is
    looked for.
  tags: [kernel, files, file-max, limit]
  impact: change
  idempotent: true
  services: []
  not_when:
    - the limit of a single process
  signature:
    series:
      - { metric: system.file_descriptors_percent, direction: above }
      - { metric: system.file_descriptors_used, direction: above }
      - { metric: node_filefd_allocated, direction: above }
    logs:
      - "file-max limit [0-9]+ reached"
      - "too many open files in system"
      - "ENFILE|errno 23"
  max_route: execute
  proof: linted
  scope: host
  max_duration: 2m
  references:
    - https://docs.kernel.org/admin-guide/sysctl/fs.html#file-max-file-nr

parameters:
  file_max:
    type: integer
    description: The new limit.
    default: 2097152
    min: 65536
    max: 100000000

diagnose:
  - name: the_system_is_nearly_out
    type: metric_check
    recheck: true
    series: system.file_descriptors_percent
    condition: value > 85.0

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
  - name: limit_before
    type: command
    argv: [sysctl, -n, fs.file-max]
    expect: int(result.stdout) < params.file_max
    timeout_seconds: 5
    fail_action: escalate
    reason: A limit as high as that is no longer the trouble.
  - name: it_is_nearly_out
    type: metric_check
    series: system.file_descriptors_percent
    condition: value > 75.0

steps:
  - name: raise_the_limit
    type: command
    argv: [sysctl, -q, -w, "fs.file-max=${params.file_max}"]
    timeout_seconds: 10

verification:
  - name: there_is_room
    type: metric_check
    series: system.file_descriptors_percent
    condition: value < 75.0
    max_age: 1m
    retries: 20
    retry_delay: 3s

rollback:
  - name: the_limit_as_it_was
    type: command
    argv: [sysctl, -q, -w, "fs.file-max=${checks.limit_before.stdout}"]
    undoes: raise_the_limit
    timeout_seconds: 10
