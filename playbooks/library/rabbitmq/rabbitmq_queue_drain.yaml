metadata:
  name: rabbitmq_queue_drain
  version: "1.0.1"
  description: >
    A RabbitMQ queue is full of messages that nobody wants any more: an abandoned, test or dead
    letter queue without consumers holds millions of messages, takes memory and disk, and pushes
    the node towards its alarms. After a person has agreed, purges that one queue. Messages that
    are ready are gone for good; the queue itself, its bindings and all other queues stay.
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
  vhost:
    type: text
    description: The virtual host.
    from: service.vhost
    default: "/"
    pattern: "[A-Za-z0-9/._-]+"
  queue:
    type: text
    description: The queue whose messages may be thrown away. There is no guess.
    from: service.disposable_queue
    pattern: "[A-Za-z0-9._:-]+"

diagnose:
  - name: nobody_reads_it
    type: command
    argv: [rabbitmqctl, -q, list_queues, -p, "${params.vhost}", name, messages, consumers, --no-table-headers]
    expect: "result.stdout.matches('(?m)^' + params.queue + '\\t[1-9][0-9]*\\t0$')"
    timeout: 7s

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
  - name: nobody_reads_it_now
    type: command
    argv: [rabbitmqctl, -q, list_queues, -p, "${params.vhost}", name, messages, consumers, --no-table-headers]
    expect: "result.stdout.matches('(?m)^' + params.queue + '\\t[1-9][0-9]*\\t0$')"
    timeout_seconds: 30
    fail_action: escalate
    reason: What has a consumer is wanted by somebody.

steps:
  - name: purge_it
    type: command
    argv: [rabbitmqctl, -q, purge_queue, -p, "${params.vhost}", "${params.queue}"]
    timeout: 2m
    fail_action: escalate

verification:
  - name: it_is_empty
    type: command
    argv: [rabbitmqctl, -q, list_queues, -p, "${params.vhost}", name, messages, consumers, --no-table-headers]
    expect: "result.stdout.matches('(?m)^' + params.queue + '\\t[0-9]{1,3}\\t')"
    timeout_seconds: 30
    retries: 5
    retry_delay: 2s
    hold: 2s

no_rollback_reason: Purged messages are gone; that is why a person has to agree.
