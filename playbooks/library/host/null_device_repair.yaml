metadata:
  name: null_device_repair
  version: "1.0.0"
  description: >
    /dev/null is an ordinary file, is missing, or is closed to everybody but root: "/dev/null:
    Permission denied", "[Errno 13] Permission denied: '/dev/null'", "can't open /dev/null", programs
    and services that do not run as root fail although nothing about them has changed. Somebody moved
    a file over it or changed its mode. Makes the device again, as it is on every host; nothing is
    restarted.
  tags: [device, "/dev/null", permissions, mknod]
  impact: change
  idempotent: true
  proof: proven
  services: []
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "/dev/null\\b.*(permission denied|no such|not a (character )?device)"
      - "(permission denied|no such file|can't (open|create)|cannot (open|create)).*/dev/null\\b"
  max_route: execute
  scope: host
  max_duration: 3m
  references:
    - https://man7.org/linux/man-pages/man4/null.4.html

diagnose:
  # Through init's root, since this node's unit may have a /dev of its own.
  - name: it_is_not_the_device
    measures: true
    type: command
    argv: [stat, "--format=%F %t:%T %a", /proc/1/root/dev/null]
    expect_exit: [0, 1]
    expect: result.stdout.trim() != 'character special file 1:3 666'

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
  - name: what_it_is
    type: command
    argv: [stat, "--format=%F %t:%T %a", /proc/1/root/dev/null]
    expect_exit: [0, 1]
    expect: >-
      result.stdout.trim() != 'character special file 1:3 666' &&
      result.stdout.trim().matches('(regular (empty )?file .*|character special file 1:3 .*|)')
    timeout_seconds: 5
    fail_action: escalate
    reason: A link or a directory there was made by somebody who has to be asked.

steps:
  - name: make_the_device
    type: command
    when: "!checks.what_it_is.stdout.contains(' 1:3 ')"
    argv: [mknod, --mode=666, /proc/1/root/dev/null.new, c, "1", "3"]
    timeout_seconds: 5
    fail_action: escalate
  - name: put_it_in_its_place
    type: command
    when: "!checks.what_it_is.stdout.contains(' 1:3 ')"
    argv: [mv, --force, --no-target-directory, /proc/1/root/dev/null.new, /proc/1/root/dev/null]
    timeout_seconds: 5
    fail_action: escalate
    reason: In one move, so that there is one at every moment.
  - name: open_it_to_all
    type: command
    argv: [chmod, "666", /proc/1/root/dev/null]
    timeout_seconds: 5
    fail_action: escalate

verification:
  - name: it_is_the_device
    type: command
    argv: [stat, "--format=%F %t:%T %a", /proc/1/root/dev/null]
    expect: result.stdout.trim() == 'character special file 1:3 666'
    timeout_seconds: 5
    hold: 2s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 2s

no_rollback_reason: On every host it is this device, and what was written to it was to be thrown away.
