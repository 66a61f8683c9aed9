metadata:
  name: cron_job_rerun
  version: "2.0.0"
  summary: Move aside the lock of a job's dead process, and run the job once.
  description: >
    A scheduled job of cron or a timer is skipped every time because of its own stale lock, and its systemd unit
    failed with result exit-code: "job skipped", "previous run is still running", "already running", "lock file
    exists", but the process whose pid is in the lock is dead since a crash or a reboot. Removes the lock of the dead
    process, runs the job once and checks that it did its work.
  tags: [cron, job, lock, stale, rerun]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [the job that holds the lock is alive and still works, a repository is already locked by another host]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: systemd.units_failed, direction: above }
    events:
      - { kind: unit_failed, result: exit-code }
    logs:
      - "(already|still) running\\b.*\\b(lock|pid)"
      - "(stale )?lock ?file .*(exists|present|held|found)"
      - "another (instance|copy) .*(is )?running"
      - "\\bjob\\b.*(skipp(ed|ing)|not started|refused)"
      - "previous (run|job|instance)"
      - "could ?n.t (get|acquire|obtain) (the )?lock"
  max_route: execute
  scope: service
  max_duration: 2h
  references:
    - https://man7.org/linux/man-pages/man1/flock.1.html
    - https://man7.org/linux/man-pages/man5/crontab.5.html

parameters:
  lock_file:
    type: text
    description: The job's lock, which holds a PID. By default, the one that the job's log names.
    from: service.lock_file
    default: ""
    pattern: "|/(run|var/run|var/lock|var/lib|var/tmp|tmp|srv|opt|home)/[A-Za-z0-9_.@/-]+"
  unit:
    type: text
    description: The job's unit. It is not started if the service has a `run_command`.
    from: service.unit
    default: ""
    pattern: '([A-Za-z0-9_.@:-]+\.service)?'
  proof_file:
    type: text
    description: A file that the job writes when it succeeds.
    from: service.proof_file
    default: ""
    pattern: "(/[A-Za-z0-9_.@/-]+)?"

target: { unit: "${params.unit != '' ? params.unit : null}" }

diagnose:
  - name: log_reports_lock
    type: condition
    when: params.lock_file == '' && params.unit != ''
    condition: >-
      facts.log.lines.exists(line, line.matches('/(run|var|tmp|opt|srv)/[\\w./@-]*[.](lock|lck|pid)') &&
      line.matches('(?i)exists|running|(get|acquire|obtain) (the )?lock'))
    weight: decisive
  - name: job_failed
    type: condition
    when: params.lock_file == '' && params.unit != ''
    condition: facts.unit.is_job && facts.unit.is_failed && facts.unit.result == 'exit-code'
  - { name: lock_exists, type: file, when: params.lock_file != '', path: "${params.lock_file}", expect: result.exists }
  - name: process_is_dead
    type: process
    when: params.lock_file != ''
    match: { pid_file: "${params.lock_file}" }
    expect: result.count == 0
    measures: true

pre_execution_checks:
  - use: severity_warrants_action
  - name: job_can_be_run
    type: condition
    condition: has(service.run_command) || params.unit != ''
    fail_action: escalate
    reason: Configure the job's `run_command` or `unit`. The job must be safe to run twice.
  - name: lock
    type: value
    values:
      logged: facts.log.lines.join(' ').captures('/(?:run|var|tmp|opt|srv)(?:/[\\w@-][\\w.@-]*)+[.](?:lock|lck|pid)\\b')
      paths: "params.lock_file != '' ? [params.lock_file] : result.logged.distinct()"
    expect: size(result.paths) == 1 && (params.lock_file != '' || facts.unit.is_job && facts.unit.is_failed)
    fail_action: escalate
    reason: Configure the job's `lock_file`.
  - { use: lock_is_abandoned, with: { path: "${checks.lock.paths[0]}" } }

# Failures escalate from here on, because a rollback could displace the lock of a later run.
steps:
  - { name: move_lock_aside, type: file, operation: move_aside, path: "${checks.lock.paths[0]}" }
  - { use: rerun_job, with: { command: "${service.?run_command.orValue([])}" }, fail_action: escalate }

verification:
  - name: job_did_its_work
    type: file
    when: params.proof_file != ''
    path: ${params.proof_file}
    expect: result.exists && result.age_seconds < 3700
    fail_action: escalate
  - name: lock_is_released
    type: inspect
    source: files
    path: ${checks.lock.paths[0]}
    expect: result.count == 0
    retries: 5
    fail_action: escalate
  - { use: check_passes, fail_action: escalate }

no_rollback_reason: The lock is kept under another name, and a run of the job cannot be undone.
