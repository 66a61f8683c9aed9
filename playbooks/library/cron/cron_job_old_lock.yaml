metadata:
  name: cron_job_old_lock
  version: "2.0.0"
  summary: Move aside the lock that a dead run of a cron job left, and run the job if it is hourly.
  description: >
    A job of cron gives up at once each time it is due, because a run that was killed, or ended by a reboot or a
    crash, left its lock, a file or a directory, or its pid file behind: "another run is at work", "lock file exists",
    and what the job writes gets old. Removes the lock of the dead process, and runs the job again.
  tags: [cron, job, lock, pid file, stale]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [the cron daemon is down, the job that holds the lock is alive and still works]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
    logs:
      - "(lock|pid) ?(file|dir(ectory)?)? .*(exists|is (held|present|there))"
      - "\\b(is|are|was) ([0-9.]+ ?)?(s|sec|seconds|m|min|minutes|h|hours|d|days) old"
      - "\\b(stale|outdated|out of date|too old|not (updated|refreshed|renewed)|overdue)\\b"
      - "\\bage\\b.*(critical|warning)"
      - "(last|latest|newest) (run|update|export|import|result) .*ago"
  max_route: execute
  scope: host
  max_duration: 30m
  references:
    - https://manpages.debian.org/crontab.5

parameters:
  tables_and_empty_locks: { obsolete: true }
  left: { obsolete: true }
  job: { obsolete: true }

diagnose:
  - { use: cron_lock_files, name: old_lock_exists }
  - name: no_job_is_running
    type: inspect
    source: processes
    where: item.unit.matches('^crond?[.]service$') && !item.name.matches('(?i)^crond?$') && item.age_seconds >= 5
    select: item.pid
    expect: "result.count == 0 ? true : null"
    reason: Without a running job, nothing should hold a lock.

pre_execution_checks:
  - use: severity_warrants_action
  - { use: cron_lock_files, name: locks, fail_action: escalate }
  - use: cron_jobs
  - name: scripts
    type: inspect
    source: files
    path: ["${checks.cron_jobs.items.map(job, job.paths).flatten().distinct()}"]
    pattern: ^/(opt|srv|usr|home|etc|root|var/lib)/
    # Only a script that makes its own lock counts. Others may read a server's PID file or use the kernel's locks.
    where: >-
      item.type == 'file' && item.text.startsWith('#!') && !item.text.contains('flock') &&
      item.text.matches('[$][$]|BASHPID|getpid|getmypid|process[.]pid|(?s:(touch|mkdir) .*rm|rm.*(touch|mkdir) )')
    select: >-
      checks.locks.items.filter(lock, item.text.contains(lock.replace('/run/lock/', '/lock/')))
      .map(lock, {'lock': lock, 'program': item.path})
    expect: size(result.items.flatten()) == 1
    fail_action: escalate
    reason: Exactly one lock must belong to exactly one job.
  - name: job
    type: value
    values:
      lock: checks.scripts.items.flatten()[0].lock
      program: checks.scripts.items.flatten()[0].program
  - { use: lock_is_abandoned, with: { path: "${checks.job.lock}", may_be_empty: true } }
  - name: no_other_program_uses_it
    type: command
    when: checks.lock_content.count == 0
    argv: [grep, -rlIsF, "--exclude=*.log", "--exclude=.*", --, "${checks.job.lock.basename()}",
      /usr/local/bin, /usr/local/sbin, /opt, /root]
    expect_exit: [0, 2]
    expect: result.stdout.lines() == [checks.job.program]
    fail_action: escalate
    reason: Any program that shares a lock without a PID may hold it.
  - name: job_is_not_running
    type: process
    match: { cmdline: "(^|[ /])${checks.job.program.basename().quoteRegex()}( |$)" }
    expect: result.count == 0
    retries: 2
    fail_action: escalate

steps:
  - { name: move_lock_aside, type: file, operation: move_aside, path: "${checks.job.lock}" }
  # A rollback could displace the lock of a run that cron has started since.
  - use: run_cron_job
    with: { program: "${checks.job.program}", tables: "${checks.cron_tables.items}" }
    fail_action: escalate

verification:
  - use: cron_check_passes

no_rollback_reason: The lock is kept under another name, and a run of the job cannot be undone.
