metadata:
  name: rabbitmq_queue_backlog
  version: "2.0.0"
  summary: Escalate when a RabbitMQ queue is deep although it has working consumers.
  description: >
    A RabbitMQ queue is deep although its consumers are working: a batch was just published, a nightly import or
    campaign fills the queue, messages ready rise and are read one by one. Nothing is broken and nothing may be
    purged; a person may watch it or add consumers if it does not shrink.
  tags: [rabbitmq, queue, backlog, batch]
  impact: change
  idempotent: true
  services: [rabbitmq]
  not_when:
    - has no consumer
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: rabbitmq_queue_messages, direction: above }
      - { metric: rabbitmq_queue_messages_ready, direction: above }
    logs:
      - "queue .*(deep|length|depth|backlog|messages)"
      - "[0-9<*>]+ messages (ready|waiting)"
  max_route: escalate
  references:
    - https://www.rabbitmq.com/docs/queues

parameters:
  vhost: { type: text, from: service.vhost, default: /, pattern: "[A-Za-z0-9/._-]+", description: The virtual host. }

# These probes can only rule out a backlog, because a consumer that is connected may still be stuck.
diagnose:
  - name: consumers_are_not_paused
    type: condition
    when: has(facts.process) && size(facts.process.stopped_clients) > 0
    condition: size(facts.process.stopped_clients) == 0
  - name: deep_queues_have_consumers
    type: command
    argv: [rabbitmqctl, -q, list_queues, -p, "${params.vhost}", messages_ready, consumers, --no-table-headers]
    expect: "result.stdout.matches('(?m)^[1-9][0-9]*\\\\t0$') ? false : null"
    timeout: 7s
  - name: broker_has_traffic
    type: condition
    when: has(facts.activity) && facts.activity.socket_bytes_per_second == 0
    condition: facts.activity.socket_bytes_per_second > 0
