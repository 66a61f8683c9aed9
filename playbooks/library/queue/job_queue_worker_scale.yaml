metadata:
  name: job_queue_worker_scale
  version: "2.0.0"
  summary: Start more workers for a job queue that grows faster than it is processed.
  description: >
    A job queue grows faster than its workers can work it off: all workers are busy, queue latency and enqueued jobs
    rise, sidekiq_queue_latency or celery_queue_length is above its usual, jobs start minutes late. Starts more
    workers with the configured command, at most as many as are allowed, and checks that the host bears them. No job
    is deleted or skipped.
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
  max_duration: 10m
  references:
    - https://docs.celeryq.dev/en/stable/userguide/workers.html#concurrency
    - https://github.com/sidekiq/sidekiq/wiki/Scaling-Sidekiq

parameters:
  workers: { type: integer, from: service.max_workers, default: 4, min: 1, max: 64, description: The number to run. }
  memory_percent_at_most:
    type: number
    description: Escalate if the host's memory usage is higher.
    default: 80
    min: 10
    max: 95

pre_execution_checks:
  - use: severity_warrants_action
  - name: can_scale
    type: condition
    condition: has(service.scale_command)
    fail_action: escalate
    reason: Configure the service's `scale_command`. Hale appends the number of workers to it.
  - name: host_has_free_memory
    type: metric_check
    series: system.memory_percent
    condition: value < params.memory_percent_at_most
    fail_action: escalate

steps:
  - { name: scale_out, type: command, argv: ["${service.scale_command}", "${params.workers}"], timeout: 2m }

verification:
  - name: memory_is_not_exhausted
    type: metric_check
    series: system.memory_percent
    condition: value < 95.0
    retries: 3
    retry_delay: 10s
    hold: 20s
  - name: application_responds
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout: 5s
    retries: 5
  - use: anomaly_recedes
  - { use: check_passes, fail_action: escalate }

no_rollback_reason: Hale does not know the previous number of workers. An operator scales them in again.
