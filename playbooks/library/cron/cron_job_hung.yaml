metadata:
  name: cron_job_hung
  version: "2.0.0"
  summary: End the process in which an overdue cron job waits on a silent connection, and run the job again.
  description: >
    A job of cron hangs: it waits for an answer that never comes, holds the lock that its later runs need, and what it
    writes gets old while cron itself is well: "the rates are 900 s old", "not updated since", "previous run is still
    running". Or runs without a lock pile up: "14 processes", "too many processes". Ends only the processes that wait,
    so that the jobs can clean up, and runs the missed job again.
  tags: [cron, job, hang, stale, overdue, lock]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [the cron daemon is down, the job exits with an error]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
    logs:
      - "\\b(is|are|was) ([0-9.]+ ?)?(s|sec|seconds|m|min|minutes|h|hours|d|days) old"
      - "\\b(stale|outdated|out of date|too old|not (updated|refreshed|renewed)|overdue)\\b"
      - "\\bage\\b.*(critical|warning)"
      - "procs (warning|critical): [0-9]+ process"
      - "\\btoo many (running )?(processes|jobs|instances)\\b"
      - "(last|latest|newest) (run|update|export|import|result) .*ago"
  max_route: execute
  scope: host
  max_duration: 10m
  references:
    - https://manpages.debian.org/cron.8

parameters:
  hung: { obsolete: true }
  listed: { obsolete: true }
  leaves: { obsolete: true }
  family: { obsolete: true }
  waiting: { obsolete: true }
  progress: { obsolete: true }
  traffic: { obsolete: true }

diagnose:
  - name: job_is_waiting
    type: inspect
    source: processes
    where: >-
      item.age_seconds >= 5 && item.state == 'S' && !item.has_terminal &&
      (item.name == 'flock' || item.unit.matches('^crond?[.]service$') && !item.name.matches('(?i)^crond?$'))
    select: item.pid
    expect: result.count > 0
    measures: true
    recheck: true
  - name: no_job_is_working
    type: inspect
    source: processes
    where: item.unit.matches('^crond?[.]service$') && item.state in ['R', 'D'] && item.age_seconds >= 5
    select: item.pid
    expect: result.count == 0

pre_execution_checks:
  - use: severity_warrants_action
  - use: cron_jobs
  - name: frequent_jobs
    type: inspect
    source: list
    items: ${checks.cron_jobs.items}
    where: >-
      item.schedule.matches('^[*](/\\d+)?(\\s+[*]){4}$') &&
      item.paths.exists(p, p.matches('^/(opt|srv|home|root|usr/local)/'))
    select: >-
      {'user': item.user, 'program': item.paths.filter(p, p.matches('^/(opt|srv|home|root|usr/local)/'))[0],
      'interval': 60 * max([1, int('0' + item.schedule.capture('/(\\d+)'))])}
    expect: result.count > 0
    fail_action: escalate
    reason: A job that runs rarely may need a long time.
  - { name: transient_units, type: inspect, source: files, path: /run/systemd/transient/*, select: item.name }
  - name: runs
    type: inspect
    source: processes
    # The run is still there 15 s before the next one is due.
    where: >-
      !item.has_terminal && item.unit in checks.transient_units.items + ['cron.service', 'crond.service']
    select: >-
      checks.frequent_jobs.items.filter(job, item.owner == job.user && job.program in item.cmdline.words() &&
      item.age_seconds >= job.interval - 15).map(job, {'pid': item.pid, 'program': job.program})
    expect: size(result.items.flatten()) > 0
    fail_action: wait
    max_wait: 60s
  - name: overdue
    type: value
    values:
      runs: checks.runs.items.flatten()
      pids: result.runs.map(run, string(run.pid)).join(',')
  - { name: sessions, type: command, argv: [ps, -o, sid=, -p, "${checks.overdue.pids}"] }
  - use: session_activity
    name: before
    with: { sessions: "${checks.sessions.stdout.words()}" }
    fail_action: escalate
  - { name: watch, type: wait, duration: 15s }
  - use: session_activity
    name: after
    with: { sessions: "${checks.sessions.stdout.words()}" }
    fail_action: escalate
  - name: made_no_progress
    type: condition
    condition: >-
      checks.after_io.items == checks.before_io.items &&
      checks.after_connections.items == checks.before_connections.items &&
      sum(checks.after_cpu.items) - sum(checks.before_cpu.items) < 0.05
    fail_action: escalate
  - name: waiting
    type: value
    values:
      pids: checks.after_connections.items.map(c, c.pid)
      run_count: size(checks.sessions.stdout.words().distinct())
    expect: size(result.pids) == result.run_count && size(result.pids.distinct()) == result.run_count
    fail_action: escalate
    reason: Each run must wait for exactly one connection.
  - name: no_remote_work
    type: condition
    condition: "!checks.after_connections.items.exists(c, c.peer.matches(':(22|1433|1521|3306|5432|27017)$'))"
    fail_action: escalate
    reason: A long command or query may be running on the server.

steps:
  - { name: end_waiting_processes, type: command, argv: [kill, -TERM, "${checks.waiting.pids}"] }
  - { name: runs_have_ended, type: command, argv: [ps, -p, "${checks.overdue.pids}"], expect_exit: 1, retries: 20 }
  - use: run_cron_job
    with: { program: "${checks.overdue.runs[0].program}", tables: "${checks.cron_tables.items}" }

verification:
  - { use: check_passes, retry_delay: 3s }

no_rollback_reason: An ended process cannot be resumed.
