metadata:
  name: rabbitmq_consumer_restart
  version: "2.0.0"
  summary: Restart a RabbitMQ queue's configured consumer if it is gone or makes no progress.
  description: >
    A RabbitMQ queue grows because nobody consumes it any more: messages pile up, rabbitmq_queue_consumers is 0, the
    worker that reads the queue crashed, was killed or lost its connection and did not come back; or it is
    deadlocked, stays connected with messages unacknowledged, and takes no more. Restarts the configured consumer by
    its unit or command and checks that the queue is consumed again. Messages are neither purged nor moved.
  tags: [rabbitmq, queue, consumer, worker, backlog]
  impact: routine
  idempotent: true
  services: [rabbitmq]
  not_when:
    - consumers are working on a batch
    - memory resource limit alarm
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: rabbitmq_queue_consumers, direction: below }
      - { metric: rabbitmq_queue_messages*, direction: above }
      - { metric: rabbitmq_queue_messages_ready, direction: above }
    logs:
      - "(^|[^a-z0-9.,])(no|0) consumers?\\b"
      - "queue .* has no consumer"
      - "without (a )?consumer"
      - "rabbitmq.*queue.*nobody consumes"
      - "[0-9<*>]+ unack(ed|nowledged)"
  scope: service
  max_duration: 55m
  proof: proven
  references:
    - https://www.rabbitmq.com/docs/consumers
    - https://www.rabbitmq.com/docs/man/rabbitmqctl.8#list_queues

parameters:
  vhost: { type: text, description: The virtual host., from: service.vhost, default: /, pattern: "[A-Za-z0-9/._-]+" }
  queue: { type: text, description: The consumer's queue., from: service.queue, pattern: "[A-Za-z0-9._:-]+" }
  longest_wait:
    type: duration
    description: How long a connected consumer must make no progress before it is restarted.
    default: 5m
    min: 10
    max: 1800

target: { unit: "${service.consumer_unit}", vhost: "${params.vhost}", queue: "${params.queue}" }

diagnose:
  - name: queue_is_not_consumed
    type: condition
    measures: true
    condition: >-
      has(facts.rabbitmq) && facts.rabbitmq.queues.exists(q, q.ready > 0
      && (q.consumers == 0 || facts.?activity.?stands_still.orValue(false)))
    timeout: 7s
  - name: consumer_is_deadlocked
    type: condition
    weight: decisive
    when: has(service.consumer_unit) && has(facts.worker) && facts.worker.state == 'deadlocked'
    condition: "facts.worker.broker == 'rabbitmq' ? true : null"

pre_execution_checks:
  - name: consumer_is_configured
    type: condition
    condition: has(service.consumer_unit) || has(service.consumer_restart_command)
    fail_action: escalate
    reason: Configure the service's `consumer_unit` or `consumer_restart_command`.
  - name: has_backlog_or_no_consumer
    type: condition
    condition: has(facts.rabbitmq) && facts.rabbitmq.queues.exists(q, q.ready > 0 || q.consumers == 0)
  - name: consumer_can_be_watched
    type: condition
    condition: facts.rabbitmq.queues[0].consumers == 0 || has(service.consumer_unit) && facts.rabbitmq.own_consumers > 0
    fail_action: escalate
    reason: The queue has a consumer, which may be working on a long job. Configure it as `consumer_unit`.
  - use: worker_is_not_paused
    when: has(service.consumer_unit)
  - use: makes_no_progress
    when: facts.rabbitmq.queues[0].consumers > 0
    with: { seconds: "${params.longest_wait}" }
  - name: is_not_working_or_blocked
    type: condition
    when: has(service.consumer_unit) && has(facts.worker)
    condition: >-
      facts.worker.state != 'busy' && facts.worker.?request.?peer_is_available.orValue(true)
      && (facts.worker.state != 'connected' || facts.rabbitmq.queues[0].consumers == 0)
    fail_action: escalate
    reason: It may be waiting for a database or for a service that is down.

steps:
  - use: restart_consumer

verification:
  - name: queue_is_consumed
    type: condition
    condition: >-
      facts.rabbitmq.queues[0].consumers > 0
      && !(facts.?worker.?state.orValue('idle') in ['deadlocked', 'suspended'])
    retries: 15
    retry_delay: 2s
  - { use: service_is_healthy, when: has(service.consumer_unit) }
  - { use: check_passes, retry_delay: 5s }

no_rollback_reason: A restart cannot be undone. The broker redelivers messages that were not acknowledged.
