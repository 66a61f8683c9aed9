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
    worker:
      state: awaiting_response
      broker: nats
      unread_bytes: 4096
      request: { seconds: 400, peer_is_available: true }
  results:
    before:
      facts:
        process: { pids: [410], cpu_ms: 900, sent_payload_bytes: 5000, socket_bytes: 9000, io_bytes: 0 }
        worker: { broker: nats, unread_bytes: 2048 }

cases:
  - name: restarts a subscriber whose call is never answered
    expect: { outcome: runs, steps: [restart] }

  - name: leaves a subscriber alone whose other threads still read
    results: { before: { facts: { worker: { unread_bytes: 0 } } } }
    expect: { outcome: declines, because: was_not_reading }

  - name: does not restart while the other service is down
    facts: { worker: { request: { peer_is_available: false } } }
    expect: { outcome: declines, because: peer_is_available }
