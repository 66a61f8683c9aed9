metadata:
  name: stalled_worker_restart
  version: "2.1.0"
  summary: Restart a worker that has done nothing for twice as long as its longest known job.
  description: >
    A worker is alive and takes no jobs while its queue grows. It has not completed a job, computed or written for a
    minute, and for twice as long as in any job that Hale has seen. Restarts its unit, program or container once.
  tags: [worker, queue, restart]
  ranked: false
  impact: routine
  idempotent: true
  proof: proven
  max_route: execute
  scope: service
  max_duration: 12m
  references:
    - https://www.freedesktop.org/software/systemd/man/systemctl.html

diagnose:
  - name: has_stalled
    type: condition
    measures: true
    recheck: true
    timeout: 7s
    condition: >-
      facts.?health.?failure.orValue('') == 'stalled' && has(facts.stack) && facts.stack.loses_nothing &&
      facts.stack.all_work && facts.cause.restart != 'blocked'
    reason: It works or has changed, what stops it is still there, or a service that it needs is failing.

pre_execution_checks:
  - name: is_still_stalled
    type: condition
    condition: >-
      facts.?health.?failure.orValue('') == 'stalled' && has(facts.stack) && facts.stack.loses_nothing &&
      facts.stack.all_work && facts.cause.restart != 'blocked'
    reason: It has gone on meanwhile.
  - name: is_held_up
    type: condition
    fail_action: escalate
    condition: >-
      facts.worker.state != 'idle' || facts.worker.is_disconnected || facts.worker.broker_restarted
    reason: It waits only for its broker or a timer, as at a rate limit, so a restart would free nothing.
  - name: awaits_no_database
    type: condition
    fail_action: escalate
    condition: >-
      !facts.worker.awaits_database
    reason: A query may take long, and would start over.
  - name: peer_is_available
    type: condition
    fail_action: escalate
    condition: >-
      facts.worker.?request.?peer_is_available.orValue(true)
    reason: A new process would wait for the same server.

steps:
  - name: restart
    type: services
    operation: restart
    names: ${service.name}
    timeout: 8m
    fail_action: escalate

verification:
  - { use: service_is_healthy, retries: 60, retry_delay: 1s }

no_rollback_reason: A restart cannot be undone.
