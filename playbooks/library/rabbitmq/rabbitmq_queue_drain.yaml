metadata:
  name: rabbitmq_queue_drain
  version: "2.0.0"
  summary: Purge a RabbitMQ queue that is configured as disposable and has no consumers.
  description: >
    A RabbitMQ queue is full of messages that nobody wants any more: an abandoned, test or dead letter queue without
    consumers holds millions of messages, takes memory and disk, and pushes the node towards its alarms. After a
    person has agreed, purges that one queue. Messages that are ready are gone for good; the queue itself, its
    bindings and all other queues stay.
  tags: [rabbitmq, queue, purge, backlog]
  impact: change
  idempotent: true
  services: [rabbitmq]
  not_when:
    - consumers are working on a batch
    - consumer crashed
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: rabbitmq_queue_messages, direction: above }
      - { metric: rabbitmq_queue_messages_ready, direction: above }
      - { metric: rabbitmq_queue_consumers, direction: below }
    logs:
      - "dead.?letter queue .*(full|grow|deep)"
      - "abandoned queue"
      - "queue length limit"
  max_route: ask
  scope: service
  max_duration: 5m
  references:
    - https://www.rabbitmq.com/docs/man/rabbitmqctl.8#purge_queue

parameters:
  vhost: { type: text, from: service.vhost, default: /, pattern: "[A-Za-z0-9/._-]+", description: The virtual host. }
  queue:
    type: text
    description: The queue whose messages may be discarded.
    from: service.disposable_queue
    pattern: "[A-Za-z0-9._:-]+"

diagnose:
  - name: queue_has_no_consumer
    type: command
    argv: [rabbitmqctl, -q, list_queues, -p, "${params.vhost}", name, messages, consumers, --no-table-headers]
    expect: result.stdout.matches('(?m)^' + params.queue.quoteRegex() + '\\t[1-9][0-9]*\\t0$')
    timeout: 7s

pre_execution_checks:
  - use: severity_warrants_action
  - name: queue_still_has_no_consumer
    type: command
    argv: [rabbitmqctl, -q, list_queues, -p, "${params.vhost}", name, messages, consumers, --no-table-headers]
    expect: result.stdout.matches('(?m)^' + params.queue.quoteRegex() + '\\t[1-9][0-9]*\\t0$')
    fail_action: escalate
    reason: A consumer still needs the messages.

steps:
  - name: purge_queue
    type: command
    argv: [rabbitmqctl, -q, purge_queue, -p, "${params.vhost}", "${params.queue}"]
    timeout: 2m

verification:
  - name: queue_is_short
    type: command
    argv: [rabbitmqctl, -q, list_queues, -p, "${params.vhost}", name, messages, consumers, --no-table-headers]
    expect: result.stdout.matches('(?m)^' + params.queue.quoteRegex() + '\\t[0-9]{1,3}\\t')
    retries: 5
    retry_delay: 2s
    hold: 2s

no_rollback_reason: Purged messages cannot be restored.
