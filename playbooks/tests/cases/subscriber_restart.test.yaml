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
    worker: { state: idle, broker: nats, broker_restarted: true, is_disconnected: false }
  results:
    before:
      facts: { process: { pids: [410], cpu_ms: 900, sent_payload_bytes: 5000, socket_bytes: 9000, io_bytes: 0 } }

cases:
  - name: restarts a subscriber that is older than its broker
    expect: { outcome: runs, steps: [restart] }

  - name: leaves a subscriber alone that is still connected
    facts: { worker: { broker_restarted: false } }
    expect: { outcome: declines, because: subscription_was_lost }

  - name: does not restart the broker
    facts: { process: { is_application: false } }
    expect: { outcome: declines, because: is_not_the_broker }

  - name: does not undo a pause
    results: { journal_shows_no_pause: { lines: [consumption paused by the operator] } }
    expect: { outcome: declines, because: journal_shows_no_pause }
