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
    worker: { state: deadlocked }
    activity: { wakeups_per_second: 0 }
  results:
    before:
      facts: { process: { pids: [410], cpu_ms: 900, sent_payload_bytes: 5000, socket_bytes: 9000, io_bytes: 0 } }

cases:
  - name: restarts a worker whose threads all wait for a lock
    expect: { outcome: runs, steps: [restart] }

  - name: leaves a worker alone whose threads still wake up
    facts: { activity: { wakeups_per_second: 4 } }
    expect: { outcome: declines, because: never_wakes }

  - name: does not abort a computation
    facts: { process: { cpu_ms: 2600 } }
    expect: { outcome: declines, because: computed_nothing }
