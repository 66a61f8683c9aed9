metadata:
  name: borg_stale_lock_break
  version: "2.0.0"
  summary: Break the lock of a Borg repository after approval, and run the backup again.
  description: >
    Borg backups fail because the repository or the cache stays locked by a client that is gone: "Failed to
    create/acquire the lock", "lock.exclusive (timeout)", after a crash, a reboot with another host name or a
    container made anew. Once a person agrees that no other host backs up there now, makes sure that no borg runs
    here, breaks the lock, runs the job again and verifies it.
  tags: [backup, borg, lock, stale]
  impact: change
  idempotent: true
  services: [borg]
  not_when: [a borg process is running and making progress]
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
    description: The repository. If empty, the local one that the job's log names.
    from: service.repository
    pattern: "([A-Za-z0-9_.@:/~][A-Za-z0-9_.@:/~-]*)?"
  unit:
    type: text
    description: The backup's unit. It is not started if the service has a `backup_command`.
    from: service.unit
    default: ""
    pattern: '([A-Za-z0-9_.@:-]+\.service)?'

target: { unit: "${params.unit != '' ? params.unit : null}" }

diagnose:
  - { use: no_borg_is_running, name: borg_is_idle }
  - name: repository_is_locked
    type: file
    when: params.repository.startsWith('/')
    path: ${params.repository}/lock.exclusive/*
    expect: result.exists

pre_execution_checks:
  - use: severity_warrants_action
  - use: no_borg_is_running
  - name: repository
    type: value
    values:
      logged: facts.log.lines.join(' ').capture('create/acquire the lock ((?:/[\\w@-][\\w.@-]*)+)/lock[.]exclusive')
      path: "params.repository != '' ? params.repository : result.logged"
      user: facts.?unit.?user.orValue('root')
    expect: result.path != ''
    fail_action: escalate

steps:
  - name: break_lock
    type: command
    argv: [runuser, -u, "${checks.repository.user}", --, borg, break-lock, "${checks.repository.path}"]
    timeout: 2m
    reason: The cache of the job's user is locked too.
  - { use: rerun_job, with: { command: "${service.?backup_command.orValue([])}" } }

verification:
  - name: backup_succeeded
    type: condition
    when: has(facts.unit) && !has(service.backup_command)
    condition: "!facts.unit.is_failed && facts.unit.result == 'success'"
  - name: archives_can_be_listed
    type: command
    when: "!has(facts.unit) || has(service.backup_command) && params.repository != ''"
    argv: [borg, list, --last, "1", --short, --lock-wait, "30", "${checks.repository.path}"]
    expect: result.stdout != ''
    timeout: 5m

no_rollback_reason: Borg cannot restore a broken lock. Each run takes its own.
