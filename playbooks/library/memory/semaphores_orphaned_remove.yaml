metadata:
  name: semaphores_orphaned_remove
  version: "1.0.0"
  description: >
    A service can't start for want of System V semaphores: "No space left on device: could not create accept
    mutex", "semget: No space left on device", "could not create semaphores", though the disk has room, since its
    earlier runs crashed and left their semaphores behind until the kernel had none to give. Removes the private
    semaphores of a user of whom no process runs any more, and starts the service.
  tags: [semaphores, ipc, semget, leftover, start]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the disk is full
    - shared memory in /dev/shm is full
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: check.state, direction: above }
    logs:
      - "no space left on device.*(semget|semaphore|accept (mutex|lock))"
      - "(semget|semaphore|accept (mutex|lock)).*no space left on device"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man2/semget.2.html
    - https://man7.org/linux/man-pages/man1/ipcrm.1.html

parameters:
  used_up:
    type: text
    description: An awk program over the kernel's limits and its table of semaphores that succeeds if hardly one is to be had.
    default: >-
      FNR == 1 && NR == 1 { all = $2; sets = $4; next } FNR > 1 { n++; taken += $4 } END { exit !(n * 100 >= sets * 95 || taken * 100 >= all * 95) }
  # A set with a key is made to be found again by a later run, and one that others may use may be in use by them. What
  # comes after the last one printed goes with the next run.
  orphans:
    type: text
    description: An awk program over the table of semaphores that prints those private ones that a user made for himself alone.
    default: >-
      BEGIN { user = ARGV[1]; ARGV[1] = "" } FNR > 1 && $1 == 0 && $3 ~ /^[0-7]00$/ && $5 == user && $7 == user && size < 60000 {
      out = "-s" $2; size += length(out) + 1; print out }

diagnose:
  - name: the_kernel_has_none_to_give
    measures: true
    type: command
    argv: [awk, "${params.used_up}", /proc/sys/kernel/sem, /proc/sysvipc/sem]
    expect_exit: [0, 1, 2]
    expect: result.exit == 0
  - name: the_unit_is_down
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: result.active_state in ['failed', 'activating', 'inactive'] || result.?crashed_on_start.orValue(false)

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
  - name: its_unit_is_known
    type: condition
    condition: has(service.unit)
    fail_action: escalate
  - name: nobody_keeps_it_down
    type: systemd_unit
    unit: ${service.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
  - name: they_are_used_up
    type: command
    argv: [awk, "${params.used_up}", /proc/sys/kernel/sem, /proc/sysvipc/sem]
    timeout_seconds: 5
    fail_action: escalate
    reason: Where there are some to be had, it fails for another reason.
  - name: whose_it_is
    type: command
    argv: [systemctl, show, --property=User, --value, --, "${service.unit}"]
    expect: result.stdout.trim().matches('[A-Za-z0-9_][A-Za-z0-9_.-]*') && result.stdout.trim() != 'root'
    timeout_seconds: 5
    fail_action: escalate
    reason: Of root something always runs, so nobody can tell which of its semaphores are in use.
  - name: number_of_the_user
    type: command
    argv: [id, -u, --, "${checks.whose_it_is.stdout.trim()}"]
    expect: result.stdout.trim().matches('^[1-9][0-9]*$')
    timeout_seconds: 5
    fail_action: escalate
  - name: semaphores_it_may_have_left
    type: command
    argv: [awk, "${params.orphans}", "${checks.number_of_the_user.stdout.trim()}", /proc/sysvipc/sem]
    expect: result.stdout.startsWith('-s')
    timeout_seconds: 5
    fail_action: escalate
    reason: Others have them, and only their owners know whether they are needed.
  # The kernel does not tell who uses a semaphore. Of the only user who may, nobody is left after they were listed; what
  # systemd starts meanwhile falls at once, and makes others.
  - name: nothing_of_that_user_runs
    type: command
    argv: [ps, -o, "pid=,comm=", -U, "${checks.number_of_the_user.stdout.trim()}", -u, "${checks.number_of_the_user.stdout.trim()}"]
    expect_exit: 1
    timeout_seconds: 5
    retries: 10
    retry_delay: 300ms
    fail_action: escalate
    reason: Another program of the same user may need them.

steps:
  - name: remove_what_nobody_uses
    type: command
    argv: [xargs, --no-run-if-empty, ipcrm]
    stdin: ${checks.semaphores_it_may_have_left.stdout}
    timeout_seconds: 60
    fail_action: escalate
  - name: forget_its_failures
    type: systemd_unit
    unit: ${service.unit}
    operation: reset_failed
    fail_action: warn
  - name: start_it
    type: systemd_unit
    unit: ${service.unit}
    operation: start
    timeout: 90s
    fail_action: escalate

verification:
  - name: it_runs
    type: systemd_unit
    unit: ${service.unit}
    operation: check
    expect: result.active_state == 'active'
    retries: 10
    retry_delay: 500ms
    hold: 3s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 3s

no_rollback_reason: Who had made them and might have used them has ended.
