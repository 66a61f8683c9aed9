metadata:
  name: docker_image_prune
  version: "1.0.0"
  description: >
    Docker's images and build cache fill the disk: /var/lib/docker takes most of its file system,
    docker system df shows gigabytes as reclaimable, pulls and builds fail with "no space left on
    device" in overlay2. Removes dangling images and build cache that nobody has used for a week;
    volumes, containers and tagged images are left alone.
  tags: [docker, disk, images, build-cache, cleanup]
  impact: routine
  idempotent: true
  services: [docker]
  not_when:
    - container logs json-file
    - volumes database files
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: disk.directory_bytes, direction: above }
    logs:
      - "(/var/lib/docker|overlay2).*no space left on device"
      - "failed to register layer.*no space left"
      - "docker pull.*no space left"
  scope: host
  max_duration: 15m
  proof: linted
  references:
    - https://docs.docker.com/reference/cli/docker/image/prune/
    - https://docs.docker.com/reference/cli/docker/builder/prune/

parameters:
  unused_for:
    type: text
    description: What was made within this time is kept.
    default: 168h
    pattern: "[1-9][0-9]*h"
  full_percent:
    type: number
    description: From here on the file system counts as full.
    default: 80
    min: 1
    max: 99
  root:
    type: text
    description: Docker's data directory.
    from: service.docker_root
    default: /var/lib/docker
    pattern: "/[A-Za-z0-9_./-]+"

diagnose:
  - name: its_file_system_is_full
    type: file
    path: ${params.root}/*
    operation: stat
    expect: result.used_percent != null && result.used_percent > params.full_percent
    timeout: 3s
  - name: dangling_images_are_there
    type: command
    argv: [docker, images, --quiet, --filter, dangling=true]
    expect: result.stdout != ''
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
  - name: the_daemon_answers
    type: command
    argv: [docker, version, --format, "{{.Server.Version}}"]
    timeout_seconds: 10
    fail_action: escalate
  - name: the_disk_is_full
    type: file
    path: ${params.root}/*
    operation: stat
    expect: result.used_percent != null && result.used_percent > params.full_percent
    timeout_seconds: 20
    reason: There is no need to fetch layers again while there is room.

steps:
  - name: remove_dangling_images
    type: command
    argv: [docker, image, prune, --force, --filter, "until=${params.unused_for}"]
    timeout: 4m
    fail_action: escalate
    reason: Layers that no tag and no container refers to; a build makes them again.
  - name: remove_stale_build_cache
    type: command
    argv: [docker, builder, prune, --force, --filter, "until=${params.unused_for}"]
    timeout: 4m
    fail_action: warn

verification:
  - name: there_is_room
    type: file
    path: ${params.root}/*
    operation: stat
    expect: result.used_percent < checks.the_disk_is_full.used_percent && result.used_percent < 95.0
    timeout_seconds: 20
    retries: 5
    retry_delay: 2s
    hold: 2s
    fail_action: escalate
    reason: If little came free, tagged images, logs or volumes hold the space.
  - name: the_daemon_still_answers
    type: command
    argv: [docker, ps, --quiet]
    timeout_seconds: 15

no_rollback_reason: Untagged layers and build cache are made again by the next build.
