metadata:
  name: job_queue_worker_scale
  version: "1.0.0"
  description: >
    A job queue grows faster than its workers can work it off: all workers are busy, queue
    latency and enqueued jobs rise, sidekiq_queue_latency or celery_queue_length is above its
    usual, jobs start minutes late. Starts more workers with the configured command, at most as
    many as are allowed, and checks that the host bears them. No job is deleted or skipped.
  tags: [jobs, worker, scale, latency]
  impact: change
  idempotent: true
  services: [sidekiq, celery, resque]
  not_when:
    - no workers run
    - jobs fail again and again
    - the database is the bottleneck
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: sidekiq_queue_latency*, direction: above }
      - { metric: sidekiq_enqueued_jobs, direction: above }
      - { metric: celery_queue_length, direction: above }
      - { metric: resque_jobs_in_queue, direction: above }
    logs:
      - "queue latency"
      - "jobs? (are )?(waiting|enqueued)"
      - "all workers (are )?busy"
  scope: service
  max_duration: 5m
  references:
    - https://docs.celeryq.dev/en/stable/userguide/workers.html#concurrency
    - https://github.com/sidekiq/sidekiq/wiki/Scaling-Sidekiq

parameters:
  workers:
    type: integer
    description: How many workers there shall be.
    from: service.max_workers
    default: 4
    min: 1
    max: 64
  memory_percent_at_most:
    type: number
    description: Above this share of used memory on the host no worker is added.
    default: 80
    min: 10
    max: 95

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
  - name: there_is_a_way_to_scale
    type: condition
    condition: has(service.scale_command)
    fail_action: escalate
    reason: Configure `scale_command` of this service; the number of workers is appended to it.
  - name: the_host_has_room
    type: metric_check
    series: system.memory_percent
    condition: value < params.memory_percent_at_most
    fail_action: escalate

steps:
  - name: start_more_workers
    type: command
    argv: ["${service.scale_command}", "${params.workers}"]
    timeout: 2m
    fail_action: escalate

verification:
  - name: the_host_bears_them
    type: metric_check
    series: system.memory_percent
    condition: value < 95.0
    retries: 3
    retry_delay: 10s
    hold: 20s
  - name: the_service_is_healthy
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 5
    retry_delay: 1s

no_rollback_reason: More workers do no harm; the owners take them away when the queue is short again.
