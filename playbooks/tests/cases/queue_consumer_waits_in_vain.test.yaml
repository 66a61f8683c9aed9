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
    worker: { state: awaiting_response, broker: rabbitmq, request: { seconds: 90, peer_is_available: true } }
    rabbitmq: { own_unacknowledged: 1 }
  results:
    before:
      facts: { process: { pids: [410], cpu_ms: 900, sent_payload_bytes: 5000, socket_bytes: 9000, io_bytes: 0 } }

cases:
  - name: restarts a consumer whose call is never answered
    expect: { outcome: runs, steps: [restart] }

  - name: does not lose a message that it has already acknowledged
    facts: { rabbitmq: { own_unacknowledged: 0 } }
    expect: { outcome: declines, because: message_will_be_redelivered }

  - name: does not restart while the other service is down
    facts: { worker: { request: { peer_is_available: false } } }
    expect: { outcome: declines, because: peer_is_available }
