metadata:
  name: job_queue_worker_restart
  version: "1.1.0"
  description: >
    Background jobs are not worked off any more: the worker process of the job queue was killed,
    crashed or hangs, jobs wait while nothing is busy, queue latency grows, "no workers",
    "worker lost", "heartbeat of worker missed". Restarts the worker by its unit or command,
    which lets running jobs end or puts them back, and checks that it stays up. No job is
    deleted.
  tags: [jobs, worker, restart, queue]
  impact: routine
  idempotent: true
  services: [sidekiq, celery, resque]
  not_when:
    - jobs fail again and again
    - the broker or redis is down
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: check.state, direction: above }
      - { metric: sidekiq_processes, direction: below }
      - { metric: celery_workers, direction: below }
      - { metric: celery_worker_up, direction: below }
      - { metric: sidekiq_queue_latency*, direction: above }
    logs:
      - "no (active )?workers"
      - "worker ?lost ?error"
      - "missed heartbeat from"
      - "worker .*(exited prematurely|timed out|is down)"
  scope: service
  max_duration: 5m
  references:
    - https://docs.celeryq.dev/en/stable/userguide/workers.html
    - https://github.com/sidekiq/sidekiq/wiki/Signals

diagnose:
  - name: it_does_not_answer
    type: command
    when: has(service.health_url)
    argv: [curl, -s, -f, -o, /dev/null, -m, "1", "${service.health_url}"]
    expect_exit: [7, 18, 22, 28, 35, 52, 55, 56]
    timeout: 3500ms
  - name: its_unit_is_down
    type: systemd_unit
    when: "!has(service.health_url) && has(service.unit)"
    unit: ${service.unit}
    expect: result.active_state != 'active'
    reason: Whether a worker that is up hangs, a person has to say.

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
  - name: there_is_a_way_to_restart
    type: condition
    condition: has(service.unit) || has(service.restart_command)
    fail_action: escalate
    reason: Configure `unit` or `restart_command` of this service.
  - name: it_can_be_verified
    type: condition
    condition: has(service.health_url) || has(service.unit) || has(service.pid_file)
    fail_action: escalate
    reason: Configure `health_url`, `unit` or `pid_file` of this service; without them nothing tells whether it helped.
  - name: a_restart_loses_nothing
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_restart
    timeout_seconds: 15
    fail_action: escalate
    reason: What it holds in a deleted file would be gone, a copy of its files torn, or it waits for the lock of another.

steps:
  - name: forget_its_failures
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: warn
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout: 3m
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit)"
    argv: ["${service.restart_command}"]
    timeout: 3m
    fail_action: escalate

verification:
  - name: it_is_healthy
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 30
    retry_delay: 1s
    hold: 2s
  - name: its_unit_stays_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
    retries: 10
    retry_delay: 1s
    hold: 10s
  - name: its_process_runs
    type: process
    when: has(service.pid_file)
    match: { pid_file: "${service.pid_file}" }
    operation: count
    expect: result.count == 1
    retries: 10
    retry_delay: 1s

no_rollback_reason: A worker that did nothing has nothing to go back to.
