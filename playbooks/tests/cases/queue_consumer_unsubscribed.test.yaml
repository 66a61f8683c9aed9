defaults:
  service: { name: worker, unit: worker.service }
  incident:
    events:
      - kind: check_failed
        message: "120 messages wait in the queue"
        fields: { check: backlog, output: "120 messages wait in the queue" }
  facts:
    unit: { name: worker.service, sub_state: running, is_transient: false, triggered_by: [] }
    process:
      is_application: true
      pids: [410]
      cpu_ms: 900
      sent_payload_bytes: 5000
      socket_bytes: 9000
      io_bytes: 0
    worker: { state: idle, broker: rabbitmq }
    rabbitmq:
      is_publisher: false
      own_consumers: 0
      own_unacknowledged: 0
      queues: [{ name: orders, ready: 120, consumers: 0, unacknowledged: 0 }]
  results:
    before:
      facts: { process: { pids: [410], cpu_ms: 900, sent_payload_bytes: 5000, socket_bytes: 9000, io_bytes: 0 } }

cases:
  - name: restarts an idle client whose queue has no consumer
    expect: { outcome: runs, steps: [restart] }

  - name: does not restart it for a dead-letter queue
    facts: { rabbitmq: { queues: [{ name: orders.dlq, ready: 120, consumers: 0, unacknowledged: 0 }] } }
    expect: { outcome: declines, because: queue_has_no_consumer }

  - name: does not restart the publisher
    facts: { rabbitmq: { is_publisher: true } }
    expect: { outcome: declines, because: has_no_other_role }
