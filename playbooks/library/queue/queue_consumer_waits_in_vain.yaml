metadata:
  name: queue_consumer_waits_in_vain
  version: "2.0.0"
  alias_of: worker_stands_still_restart
  replace_diagnose: true
  summary: Restart a RabbitMQ consumer that hangs in a call to another service that is available.
  description: >
    Messages, orders or jobs pile up in a RabbitMQ queue: "CRITICAL: 340 messages wait in orders, 1 consumers". The
    consumer is alive and connected, logs nothing and takes no more: in the middle of a message it has asked another
    service something, without a timeout, and the answer never came. Makes sure that this has lasted a minute and
    that the other service takes new connections, restarts the consumer, to which the broker hands its message
    again, and waits until the check passes.
  tags: [queue, consumer, worker, backlog, rabbitmq, hang, timeout]
  proof: proven
  services: []
  not_when:
    - has no consumer
    - the broker itself is down
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
    logs:
      - "\\b(jobs?|orders?|messages?|mails?|tasks?|items?|events?) (are |is )?(ready|wait|pend|queue|left|unprocessed|pile|not (worked|processed))"
      - "\\b(messages|jobs) in (the )?queue"
      - "(queue|backlog)\\b.*(critical|warning|deep|full|long|grow|wait|pending|ready|too (many|old))"
  references:
    - https://www.rabbitmq.com/docs/consumers
    - https://man7.org/linux/man-pages/man8/ss.8.html

parameters:
  states: { default: [awaiting_response] }
  longest_wait: { default: 1m, min: 60 }
  awaited: { obsolete: true }
  delivered: { obsolete: true }
  computed: { obsolete: true }
  unacknowledged: { obsolete: true }

diagnose:
  - name: hangs_in_a_call
    type: condition
    recheck: true
    condition: has(facts.worker) && facts.worker.state == 'awaiting_response' && facts.worker.broker == 'rabbitmq'

pre_execution_checks:
  - name: peer_is_available
    type: condition
    condition: facts.worker.request.peer_is_available
    fail_action: escalate
    reason: While the other service is down, a new process would wait for it as well.
  - name: message_will_be_redelivered
    type: condition
    condition: has(facts.rabbitmq) && facts.rabbitmq.own_unacknowledged > 0
    fail_action: escalate
    reason: If the consumer has already acknowledged its message, a restart would lose it.
