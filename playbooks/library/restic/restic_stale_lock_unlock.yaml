metadata:
  name: restic_stale_lock_unlock
  version: "2.0.0"
  summary: Remove the locks that restic considers stale, and run the job again.
  description: >
    restic backups, prune or check fail because of a lock that a killed run left behind: "unable to create lock in
    backend: repository is already locked by PID", "the unlock command can be used to remove stale locks". Makes sure
    that no restic runs here, removes stale locks only, as restic itself judges them, runs the job again and checks
    that it ends well.
  tags: [backup, restic, lock, stale]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [a restic process is running and making progress]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: systemd.units_failed, direction: above }
      - { metric: "restic_locks*", direction: above }
      - { metric: "restic_check_success*", direction: below }
    events:
      - { kind: unit_failed, type: service, result: exit-code }
    logs:
      - "repository is already locked (exclusively )?by"
      - "unable to create lock in backend"
      - "`?unlock`? command can be used to remove stale locks"
  max_route: execute
  scope: service
  max_duration: 4h
  references:
    - https://restic.readthedocs.io/en/stable/manual_rest.html
    - https://restic.readthedocs.io/en/stable/060_forget.html

parameters:
  repository:
    type: text_list
    description: The options that name the repository and its password file. If empty, the unit's variables are used.
    from: >-
      has(service.restic_options) ? service.restic_options :
      ['--repository-file', service.repository_file, '--password-file', service.password_file]
    default: []
  unit:
    type: text
    description: The job's unit. It is not started if the service has a `backup_command`.
    from: service.unit
    default: ""
    pattern: '([A-Za-z0-9_.@:-]+\.service)?'
  setting: { obsolete: true }

target: { unit: "${params.unit != '' ? params.unit : null}" }

diagnose:
  - name: log_reports_lock
    type: condition
    when: size(params.repository) == 0 && params.unit != ''
    condition: facts.log.lines.exists(line, line.matches('repository is already locked|unable to create lock in'))
    weight: decisive
  - name: repository_has_locks
    type: command
    when: size(params.repository) > 0
    argv: [restic, "${params.repository}", --no-lock, --quiet, list, locks]
    expect: result.stdout.matches('[0-9a-f]{64}')
    timeout: 3500ms
    measures: true
  - name: restic_is_idle
    type: process
    match: { cmdline: '^(\S*/)?restic[^ /]*( .*)? (backup|prune|check|forget|rebuild-index|repair)( |$)', min_age: 2s }
    expect: result.count == 0
    reason: A run that has just started may be blocked by the lock itself.

pre_execution_checks:
  - use: severity_warrants_action
  - name: still_locked
    type: command
    when: size(params.repository) > 0
    argv: [restic, "${params.repository}", --no-lock, --quiet, list, locks]
    expect: result.stdout.matches('[0-9a-f]{64}')
    timeout: 1m
  - name: unit_failed_on_lock
    type: condition
    when: size(params.repository) == 0
    condition: >-
      has(facts.unit) && facts.unit.is_failed && facts.log.lines.exists(l, l.matches('already locked|create lock'))
    fail_action: escalate
  - name: unit_files
    type: command
    when: size(params.repository) == 0
    argv: [systemctl, show, "--property=FragmentPath,ExecStart", --, "${params.unit}"]
  - name: variables
    type: inspect
    when: size(params.repository) == 0
    source: lines
    path: ["${checks.unit_files.stdout.captures('(?:FragmentPath=|path=|sh )(/[\\\\w./@-]+)').distinct()}"]
    tail: 64KiB
    pattern: '^[^#]*\b(RESTIC_REPOSITORY|RESTIC_PASSWORD_FILE|EnvironmentFile)=["'']?([\w./:-]+)["'']?(?:\s|$)'
    # systemd reads an environment file as root, so only the unit may name one.
    where: item.groups[0] != 'EnvironmentFile' || item.path.endsWith('.service')
    select: "(item.groups[0] == 'EnvironmentFile' ? '--property=' : '--setenv=') + item.groups.join('=')"
    expect: result.count > 0
    fail_action: escalate
    reason: Neither the unit nor its script names the repository. Configure the service's `restic_options`.
  - name: no_restic_is_running
    type: process
    match: { cmdline: '^(\S*/)?restic[^ /]*( .*)? (backup|prune|check|forget|rebuild-index|repair)( |$)' }
    expect: result.count == 0
    fail_action: wait
    max_wait: 45s

# Without --remove-all, restic removes only the locks of dead local processes and those not refreshed for 30 min.
steps:
  - name: unlock
    type: command
    when: size(params.repository) > 0
    argv: [restic, "${params.repository}", --quiet, unlock]
    timeout: 2m
  - name: unlock_as_unit
    type: command
    when: size(params.repository) == 0
    argv: [systemd-run, --quiet, --wait, --pipe, --collect, "--uid=${facts.unit.user}", "${checks.variables.items}",
      --, restic, --quiet, --no-cache, unlock]
    timeout: 2m
  - { use: rerun_job, with: { command: "${service.?backup_command.orValue([])}" } }

verification:
  - name: job_succeeded
    type: condition
    when: has(facts.unit) && !has(service.backup_command)
    condition: "!facts.unit.is_failed && facts.unit.result == 'success'"
  - name: no_lock_is_left
    type: command
    when: size(params.repository) > 0
    argv: [restic, "${params.repository}", --no-lock, --quiet, list, locks]
    expect: "!result.stdout.matches('[0-9a-f]{64}')"
    timeout: 1m
    retries: 12
    retry_delay: 500ms

no_rollback_reason: restic cannot restore a removed lock. Each run takes its own.
