metadata:
  name: job_runs_end
  version: "1.0.0"
  summary: End all overlapping runs of a job that together hold an exhausted resource.
  description: >
    Runs of one scheduled job overlap, because each is still there when the next one starts, and together they hold
    a resource that other work needs. Ends those runs. The schedule stays as it is, so the job needs a timeout or a lock.
  tags: [job, overlap]
  impact: change
  idempotent: true
  proof: proven
  services: []
  signature:
    holders: [overlapping_job]
  max_route: ask
  scope: host
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man1/flock.1.html

# It needs no probe: a measurement nominates it, and this check repeats that before the request.
pre_execution_checks:
  - name: runs_still_hold_the_resource
    type: condition
    condition: has(facts.holders.overlapping_job)
    reason: No job has overlapping runs that hold an exhausted resource.

steps:
  - name: end_runs
    type: process
    match: { job: "${facts.holders.overlapping_job}", limit: 10000 }
    operation: signal
    signal: TERM
    grace: 10s
    kill_after: true
    reason: Runs that still wait for the resource are ended too, because they would take it at once.

verification:
  - name: resource_is_released
    type: condition
    condition: "!has(facts.holders.overlapping_job)"
    retries: 10
  # A service that the shortage brought down is started by its own playbook.
  - use: health_check_recovers
    when: facts.service.is_running

no_rollback_reason: An ended run cannot be resumed, and its unfinished work is lost. The job starts again on schedule.
