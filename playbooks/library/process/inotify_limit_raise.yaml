metadata:
  name: inotify_limit_raise
  version: "1.0.0"
  description: >
    Nobody can watch files any more: "inotify_add_watch: No space left on device" although the disk
    has room, "inotify_init: Too many open files", "Failed to allocate directory watch", "User limit
    of inotify watches reached", `tail: inotify cannot be used`. Raises fs.inotify.max_user_watches
    and max_user_instances until the next boot.
  tags: [kernel, inotify, watches, limit]
  impact: change
  idempotent: true
  services: []
  not_when:
    - the file system is full
  signature:
    series:
      - { metric: log.errors, direction: above }
      - { metric: check.state, direction: above }
    logs:
      - "inotify.*(no space left|too many open files|cannot be used|limit)"
      - "failed to allocate directory watch"
      - "(limit|number) of inotify (watches|instances)"
      - "ENOSPC.*watch|system limit for number of file watchers reached"
  max_route: execute
  proof: linted
  scope: host
  max_duration: 2m
  references:
    - https://man7.org/linux/man-pages/man7/inotify.7.html

parameters:
  watches:
    type: integer
    description: How many watches a user may have.
    default: 1048576
    min: 8192
    max: 16777216
  instances:
    type: integer
    description: How many instances a user may have.
    default: 1024
    min: 128
    max: 65536

diagnose:
  - name: watches_are_few
    type: command
    argv: [sysctl, -n, fs.inotify.max_user_watches]
    expect: int(result.stdout) < params.watches
    weight: weak
  - name: instances_are_few
    type: command
    argv: [sysctl, -n, fs.inotify.max_user_instances]
    expect: int(result.stdout) < params.instances
    weight: weak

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
  - name: watches_before
    type: command
    argv: [sysctl, -n, fs.inotify.max_user_watches]
    timeout_seconds: 5
  - name: instances_before
    type: command
    argv: [sysctl, -n, fs.inotify.max_user_instances]
    timeout_seconds: 5
  - name: there_is_something_to_raise
    type: condition
    condition: int(checks.watches_before.stdout) < params.watches || int(checks.instances_before.stdout) < params.instances
    fail_action: escalate
    reason: Whoever uses up limits as high as these leaks them.

steps:
  - name: more_watches
    type: command
    when: int(checks.watches_before.stdout) < params.watches
    argv: [sysctl, -q, -w, "fs.inotify.max_user_watches=${params.watches}"]
    timeout_seconds: 10
  - name: more_instances
    type: command
    when: int(checks.instances_before.stdout) < params.instances
    argv: [sysctl, -q, -w, "fs.inotify.max_user_instances=${params.instances}"]
    timeout_seconds: 10

verification:
  - name: watches_are_many
    type: command
    argv: [sysctl, -n, fs.inotify.max_user_watches]
    expect: int(result.stdout) >= params.watches
    timeout_seconds: 5
    hold: 2s
  - name: instances_are_many
    type: command
    argv: [sysctl, -n, fs.inotify.max_user_instances]
    expect: int(result.stdout) >= params.instances
    timeout_seconds: 5
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 10
    fail_action: warn

rollback:
  - name: watches_as_before
    type: command
    argv: [sysctl, -q, -w, "fs.inotify.max_user_watches=${checks.watches_before.stdout}"]
    undoes: more_watches
    timeout_seconds: 10
  - name: instances_as_before
    type: command
    argv: [sysctl, -q, -w, "fs.inotify.max_user_instances=${checks.instances_before.stdout}"]
    undoes: more_instances
    timeout_seconds: 10
