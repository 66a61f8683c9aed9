metadata:
  name: file_handles_max_raise
  version: "2.0.0"
  summary: Raise the system-wide limit on open files until the next boot.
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
  file_max: { type: integer, default: 2097152, min: 65536, max: 100000000, description: The new limit. }

diagnose:
  - name: handles_run_out
    type: metric_check
    recheck: true
    series: system.file_descriptors_percent
    condition: value > 85.0

pre_execution_checks:
  - use: severity_warrants_action
  - { use: sysctl_is_below, with: { key: fs.file-max, value: "${params.file_max}" } }
  - { name: usage_is_high, type: metric_check, series: system.file_descriptors_percent, condition: value > 75.0 }

steps:
  - { use: raise_sysctl, with: { key: fs.file-max, value: "${params.file_max}" } }

verification:
  - name: handles_are_available
    type: metric_check
    series: system.file_descriptors_percent
    condition: value < 75.0
    max_age: 1m
    retries: 20
    retry_delay: 3s
