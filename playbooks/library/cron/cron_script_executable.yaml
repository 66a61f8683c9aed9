metadata:
  name: cron_script_executable
  version: "2.0.0"
  summary: Restore the execute bit of a cron job's script, and run the job if it is hourly.
  description: >
    A job of cron does nothing any more though cron runs, because its script lost the execute bit: what the job writes
    is too old, a report or a backup "is older than 3 minutes", "/bin/sh: 1: /usr/local/bin/report: Permission
    denied". An editor, an upload or a deployment left the script with mode 644. Lets those who may read the script
    also run it, and waits until cron's next run satisfies the check.
  tags: [cron, crontab, script, permissions, execute, chmod]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [the cron daemon is down, the file system is mounted noexec]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "sh: ([0-9]+: |line [0-9]+: )?/\\S+: permission denied"
      - "cron (writes|runs|makes) it every"
      - "older than [0-9]"
      - "\\b(s|secs?|seconds|m|mins?|minutes|h|hrs?|hours|d|days) old\\b"
      - "\\b(stale|outdated|out of date|too old|not (updated|refreshed|renewed)|overdue)\\b"
  max_route: execute
  scope: host
  max_duration: 30m
  references:
    - https://manpages.debian.org/cron.8
    - https://man7.org/linux/man-pages/man5/crontab.5.html

parameters:
  missed:
    type: text
    description: The report that a job's work is missing. It must name the script, or a file that the script names.
    from: >-
      incident.events.filter(e, e.message.matches(e.kind == 'check_failed' ?
      '(?i)old|since|stale|missing|every| ago|overdue' : '(?i)sh: .*: permission denied'))[0].message
    default: ""
  job: { obsolete: true }

diagnose:
  - { use: scripts_without_execute_bit, name: script_is_not_executable, with: { report: "${params.missed}" } }

pre_execution_checks:
  - use: severity_warrants_action
  - use: scripts_without_execute_bit
    name: scripts
    with: { report: "${params.missed}" }
    timeout: 20s
    reason: A script whose work nobody misses may have been disabled on purpose.
  - use: cron_jobs
  - name: script
    type: value
    values:
      scheduled: checks.cron_jobs.items.map(job, job.program)
      found: checks.scripts.items.filter(script, script.path in result.scheduled)
      path: result.found[0].path
      group: "result.found[0].permissions.matches('^...r') ? 'g' : ''"
      others: "result.found[0].permissions.matches('r..$') ? 'o' : ''"
    expect: size(result.found) == 1
    fail_action: escalate
    reason: Exactly one of the scripts must be a cron job.

steps:
  - name: let_readers_execute
    type: command
    argv: [chmod, "u${checks.script.group}${checks.script.others}+x", --, "${checks.script.path}"]
  - use: run_cron_job
    when: incident.events.exists(e, e.kind == 'check_failed')
    with: { program: "${checks.script.path}", tables: "${checks.cron_tables.items}" }

verification:
  - { name: is_executable, type: command, argv: [test, -x, "${checks.script.path}"] }
  - use: cron_check_passes

rollback:
  - name: remove_execute_bit
    type: command
    undoes: let_readers_execute
    argv: [chmod, a-x, --, "${checks.script.path}"]
