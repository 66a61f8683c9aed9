metadata:
  name: docker_container_log_trim
  version: "2.2.0"
  summary: Cut container logs over 32 MiB to their last 16 MiB.
  description: >
    Logs of Docker containers fill the disk: a *-json.log below /var/lib/docker/containers has grown to
    gigabytes because the json-file driver has no max-size, and the root or docker file system runs
    low. Cuts oversized container logs to their last megabytes in place, so that the
    daemon keeps working.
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
  proof: proven
  references:
    - https://docs.docker.com/engine/logging/drivers/json-file/

parameters:
  root:
    type: text
    description: Docker's data directory.
    from: service.docker_root
    default: /var/lib/docker
    pattern: "/[A-Za-z0-9_./-]+"

target: { path: "${params.root}/containers" }

diagnose:
  - { name: logs_take_the_space, type: condition, measures: true, condition: facts.space.is_significant }
  - name: a_log_is_oversized
    type: file
    path: ${params.root}/containers/*/*-json.log
    min_bytes: 32MiB
    expect: result.count > 0
    timeout: 3500ms

pre_execution_checks:
  - name: not_on_hold
    type: condition
    condition: "!has(facts.space.hold)"
    fail_action: escalate
    reason: A note or marker asks to keep these files.
  - name: a_log_is_still_oversized
    type: file
    path: ${params.root}/containers/*/*-json.log
    min_bytes: 32MiB
    expect: result.count > 0
    fail_action: escalate

steps:
  - name: cut_logs
    type: file
    operation: truncate
    path: ${params.root}/containers/*/*-json.log
    min_bytes: 32MiB
    keep_bytes: 16MiB
    timeout: 2m
    reason: Docker appends, so it continues at the new end.

verification:
  - name: no_log_is_oversized
    type: file
    path: ${params.root}/containers/*/*-json.log
    min_bytes: 32MiB
    expect: result.count <= steps.cut_logs.left_alone
    retries: 3
    hold: 2s

no_rollback_reason: What was cut from a log is gone. Its end is kept.
