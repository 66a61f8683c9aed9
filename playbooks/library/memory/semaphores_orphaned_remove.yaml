metadata:
  name: semaphores_orphaned_remove
  version: "2.0.0"
  summary: Remove the System V semaphores that a service's crashed runs left behind, and start it.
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
  used_up: { obsolete: true }
  orphans: { obsolete: true }

diagnose:
  - name: semaphores_are_used_up
    type: command
    measures: true
    argv: [lsipc, --global, --semaphores, --noheadings, --raw, "--output=RESOURCE,USE%"]
    expect: result.stdout.matches('(?m)^SEMMN[IS] (9[5-9]|[0-9]{3,})[.,]')
  - name: unit_is_down
    type: condition
    when: has(facts.unit)
    condition: "!facts.unit.is_active || facts.unit.crashed_on_start"

pre_execution_checks:
  - use: severity_warrants_action
  - { name: unit_is_known, type: condition, condition: has(facts.unit), fail_action: escalate }
  - { name: may_start, type: systemd_unit, unit: "${facts.unit.name}", operation: may_start, fail_action: escalate }
  - name: semaphores_are_still_used_up
    type: command
    argv: [lsipc, --global, --semaphores, --noheadings, --raw, "--output=RESOURCE,USE%"]
    expect: result.stdout.matches('(?m)^SEMMN[IS] (9[5-9]|[0-9]{3,})[.,]')
    fail_action: escalate
  - name: uid
    type: command
    argv: [id, -u, --, "${facts.unit.user}"]
    expect: result.stdout.matches('^[1-9][0-9]*$')
    fail_action: escalate
    reason: Some process of root always runs, so its semaphores may be in use.
  - name: private_semaphores
    type: inspect
    source: lines
    path: /proc/sysvipc/sem
    # The columns are key, semid, perms, nsems, uid, gid and cuid. A set with a key or wider permissions is shared.
    pattern: '^\s*0\s+\d+\s+[0-7]00\s+\d+\s+${checks.uid.stdout}\s+\d+\s+${checks.uid.stdout}\s'
    select: "'-s' + item.text.words()[1]"
    first: 5000
    limit: 5000
    expect: result.count > 0
    fail_action: escalate
  - name: user_has_no_process
    type: command
    argv: [ps, -o, "pid=,comm=", -U, "${checks.uid.stdout}", -u, "${checks.uid.stdout}"]
    expect_exit: 1
    retries: 10
    retry_delay: 300ms
    fail_action: escalate
    reason: The kernel does not show who uses a semaphore, so any process of this user might.

steps:
  - { name: remove_semaphores, type: command, argv: [ipcrm, "${checks.private_semaphores.items}"], timeout: 1m }
  - { name: start, type: service, operation: start, timeout: 90s }

verification:
  - use: service_is_healthy
    with: { hold: 3s }

no_rollback_reason: Removed semaphores cannot be restored. Every process that could use them had exited.
