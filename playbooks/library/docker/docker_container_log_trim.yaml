metadata:
  name: docker_container_log_trim
  version: "1.0.0"
  description: >
    Logs of Docker containers fill the disk: a *-json.log below /var/lib/docker/containers has grown to
    gigabytes because the json-file driver has no max-size, and the root or docker file system runs
    low. Cuts oversized container logs to their last megabytes in place, so that docker logs and the
    daemon keep working.
  tags: [docker, disk, logs, cleanup]
  impact: routine
  idempotent: true
  services: [docker]
  not_when:
    - dangling images build cache
    - logs kept by law
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: disk.directory_bytes, direction: above }
    logs:
      - "-json[.]log"
      - "error writing log message.*no space left"
      - "failed to log (msg|message).*json-file"
  scope: host
  max_duration: 5m
  proof: linted
  references:
    - https://docs.docker.com/engine/logging/drivers/json-file/

parameters:
  root:
    type: text
    description: Docker's data directory.
    from: service.docker_root
    default: /var/lib/docker
    pattern: "/[A-Za-z0-9_./-]+"

diagnose:
  - name: a_container_log_is_huge
    type: file
    path: ${params.root}/containers/*/*-json.log
    operation: stat
    min_bytes: 256MiB
    expect: result.count > 0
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
  - name: huge_logs_are_there
    type: file
    path: ${params.root}/containers/*/*-json.log
    operation: stat
    min_bytes: 256MiB
    expect: result.count > 0
    timeout_seconds: 20
    reason: Otherwise something else fills the disk.
    fail_action: escalate

steps:
  - name: cut_huge_logs
    type: file
    path: ${params.root}/containers/*/*-json.log
    operation: truncate
    min_bytes: 256MiB
    keep_bytes: 16MiB
    limit: 1000
    timeout: 2m
    fail_action: escalate
    reason: The daemon appends, so it goes on at the new end; the first line kept is a whole one.

verification:
  - name: none_is_huge
    type: file
    path: ${params.root}/containers/*/*-json.log
    operation: stat
    min_bytes: 256MiB
    expect: result.count == 0
    retries: 3
    retry_delay: 1s
    hold: 2s

no_rollback_reason: What was cut off a log is gone; its last megabytes are kept.
