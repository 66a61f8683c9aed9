metadata:
  name: borg_stale_lock_break
  version: "1.0.0"
  description: >
    Borg backups fail because the repository or the cache stays locked by a client that is gone:
    "Failed to create/acquire the lock", "lock.exclusive (timeout)", after a crash, a reboot with
    another host name or a container made anew. Once a person agrees that no other host backs up
    there now, makes sure that no borg runs here, breaks the lock, runs the job again and verifies it.
  tags: [backup, borg, lock, stale]
  impact: change
  idempotent: true
  services: [borg]
  not_when:
    - a borg process is running and making progress
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: systemd.units_failed, direction: above }
      - { metric: "borgmatic_*", direction: above }
    logs:
      - "failed to create/acquire the lock"
      - "lock\\.exclusive .*timeout"
  max_route: ask
  scope: service
  max_duration: 4h
  references:
    - https://borgbackup.readthedocs.io/en/stable/usage/lock.html

parameters:
  repository:
    type: text
    description: The repository.
    from: service.repository
    pattern: "[A-Za-z0-9_.@:/~-]+"
  unit:
    type: text
    description: The unit of the job that is run again, unless there is a `backup_command`.
    from: service.unit
    default: ""
    pattern: "([A-Za-z0-9_.@:-]+\\.service)?"

diagnose:
  - name: no_borg_runs_here
    type: process
    match: { cmdline: "(^|/)borg( .*)? (create|prune|compact|check|delete|recreate)( |$)" }
    operation: count
    expect: result.count == 0
  - name: a_lock_is_there
    type: file
    when: params.repository.startsWith('/')
    path: ${params.repository}/lock.exclusive/*
    expect: result.exists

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
    condition: "incident.severity in ['warning', 'critical']"
  - name: nobody_here_works_on_it
    type: process
    match: { cmdline: "(^|/)borg( .*)? (create|prune|compact|check|delete|recreate)( |$)" }
    operation: count
    expect: result.count == 0
    fail_action: escalate
    reason: A run that is alive holds its lock rightly.

steps:
  - name: break_the_lock
    type: command
    argv: [borg, break-lock, "${params.repository}"]
    timeout: 2m
    fail_action: escalate
  - name: run_the_job_again
    type: command
    when: has(service.backup_command)
    argv: ["${service.backup_command}"]
    timeout: 1h
    fail_action: escalate
  - name: start_its_unit_again
    type: systemd_unit
    when: "!has(service.backup_command) && params.unit != ''"
    unit: ${params.unit}
    operation: start
    timeout: 1h
    fail_action: escalate

verification:
  - name: archives_can_be_listed
    type: command
    argv: [borg, list, --last, "1", --short, --lock-wait, "30", "${params.repository}"]
    expect: result.stdout != ''
    timeout: 5m

no_rollback_reason: A lock that was broken can't be put back; each run makes its own.
