metadata:
  name: inotify_limit_raise
  version: "2.0.0"
  summary: Raise the limits on inotify watches and instances until the next boot.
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
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man7/inotify.7.html

parameters:
  watches: { type: integer, default: 1048576, min: 8192, max: 16777216, description: The limit on watches per user. }
  instances: { type: integer, default: 1024, min: 128, max: 65536, description: The limit on instances per user. }

diagnose:
  - use: sysctl_is_below
    name: watch_limit_is_low
    with: { key: fs.inotify.max_user_watches, value: "${params.watches}" }
    weight: weak
  - use: sysctl_is_below
    name: instance_limit_is_low
    with: { key: fs.inotify.max_user_instances, value: "${params.instances}" }
    weight: weak

pre_execution_checks:
  - use: severity_warrants_action
  - { name: watch_limit, type: sysctl, key: fs.inotify.max_user_watches }
  - name: one_limit_is_low
    type: sysctl
    key: fs.inotify.max_user_instances
    expect: int(result.value) < params.instances || int(checks.watch_limit.value) < params.watches
    fail_action: escalate
    reason: A program that exhausts limits this high has a leak.
  - { use: may_restart, when: has(facts.unit) && facts.unit.is_failed && !facts.unit.is_job }

steps:
  - { use: raise_sysctl, name: watches, with: { key: fs.inotify.max_user_watches, value: "${params.watches}" } }
  - { use: raise_sysctl, name: instances, with: { key: fs.inotify.max_user_instances, value: "${params.instances}" } }
  - name: start
    type: service
    when: has(facts.unit) && facts.unit.is_failed && !facts.unit.is_job
    operation: start
    timeout: 90s

verification:
  # The limits apply to each user. tail reports that it falls back to polling.
  - name: file_can_be_watched
    type: command
    argv: [runuser, -u, "${facts.?unit.?user.orValue('') == '' ? 'root' : facts.unit.user}", --,
      timeout, "1", tail, --follow, --lines=0, /etc/passwd]
    expect_exit: [124]
    expect: "!result.stderr.contains('inotify')"
    hold: 5s
  - use: health_check_recovers
  - use: check_passes
