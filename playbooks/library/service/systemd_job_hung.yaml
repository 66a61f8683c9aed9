metadata:
  name: systemd_job_hung
  version: "2.0.0"
  summary: Restart a frequent job that waits on a silent connection for 10 times its usual run time.
  description: >
    A scheduled job hangs and is not started any more: its result is stale, "AGE CRITICAL - the file is 900 s old",
    no new export, report or feed comes, its unit is activating for far longer than it ever took, and its timer
    waits for it to end. It waits for an answer that never comes. Ends the hung run and runs the job again.
  tags: [systemd, timer, job, hang, stale, overdue]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the job fails with an error
    - the timer is inactive or disabled
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
    logs:
      - "\\b(is|are|was) ([0-9.]+ ?)?(s|sec|seconds|m|min|minutes|h|hours|d|days) old"
      - "\\b(stale|outdated|out of date|too old|not (updated|refreshed|renewed)|overdue)\\b"
      - "\\bage\\b.*(critical|warning)"
      - "(last|latest|newest) (run|update|export|import|result) .*ago"
  scope: service
  max_duration: 10m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.timer.html

parameters:
  job:
    type: text
    description: The service that the timer starts.
    from: "has(service.unit) ? service.unit : service.name + '.service'"
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  members: { obsolete: true }
  progress: { obsolete: true }
  traffic: { obsolete: true }

target: { unit: "${params.job}" }

diagnose:
  - name: timer_waits_for_job
    type: condition
    measures: true
    condition: has(facts.job) && facts.job.running_seconds > 0.0 && has(facts.trigger) && facts.trigger.type == 'timer'
  - name: job_is_idle
    type: condition
    when: has(facts.job) && facts.job.is_running
    condition: has(facts.activity) && !facts.activity.is_working

pre_execution_checks:
  - name: job_runs_often
    type: condition
    condition: has(facts.job) && facts.job.is_running && facts.job.recent_runs >= 2 && has(facts.trigger)
    fail_action: escalate
    reason: Only an operator knows whether a rare job may be interrupted and repeated.
  - use: timer_is_not_stopped
  - name: run_is_far_too_long
    type: condition
    condition: facts.job.running_seconds >= 10.0 && facts.job.running_seconds > 10.0 * facts.job.longest_run_seconds
    retries: 15
    fail_action: escalate
  - name: waits_on_a_connection
    type: condition
    condition: >-
      size(facts.process.peers) > 0 && !facts.process.peers.exists(p, p.port in [22, 1433, 1521, 3306, 5432, 27017])
    fail_action: escalate
    reason: A database or an SSH server may still be working on the job's request.
  - { use: makes_no_progress, with: { seconds: 15s }, timeout: 30s }

steps:
  - { name: restart, type: systemd_unit, unit: "${params.job}", operation: restart, timeout: 5m }

verification:
  - { name: job_succeeded, type: condition, condition: "!facts.unit.is_failed && facts.unit.result == 'success'" }

no_rollback_reason: The interrupted run cannot be resumed.
