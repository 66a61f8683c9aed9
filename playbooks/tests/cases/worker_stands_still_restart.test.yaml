defaults:
  service: { name: mailer, unit: mailer.service }
  incident:
    events: [{ kind: check_failed, fields: { check: queue, output: "CRITICAL: 340 messages wait in queue mail" } }]
  facts:
    unit: { name: mailer.service, sub_state: running, is_transient: false, triggered_by: [] }
    log: { lines: [] }
    worker: { state: sleeping }
    process:
      { is_application: true, pids: [7], cpu_ms: 900, io_bytes: 5000, socket_bytes: 8000, sent_payload_bytes: 400 }
  results:
    before:
      facts: { process: { pids: [7], cpu_ms: 900, io_bytes: 5000, socket_bytes: 8000, sent_payload_bytes: 400 } }

cases:
  - name: restarts a worker that does nothing
    expect: { outcome: runs, steps: [restart] }

  - name: does not count heartbeats as progress
    facts: { process: { cpu_ms: 920, io_bytes: 5016, socket_bytes: 8016 } }
    expect: { outcome: runs, steps: [restart] }

  - name: leaves a worker alone that listens for work
    facts: { worker: { state: idle } }
    expect: { outcome: declines, because: worker_is_stuck }

  - name: leaves a worker alone that may be waiting for a database
    facts: { worker: { state: connected } }
    expect: { outcome: declines, because: worker_is_stuck }

  - name: leaves a worker alone that has acknowledged a message
    facts: { process: { socket_bytes: 8021, sent_payload_bytes: 413 } }
    expect: { outcome: declines, because: sent_nothing }

  - name: leaves a worker alone that has written to a file
    facts: { process: { io_bytes: 5003 } }
    expect: { outcome: declines, because: used_no_file }

  - name: leaves a worker alone that has computed
    facts: { process: { cpu_ms: 4000 } }
    expect: { outcome: declines, because: computed_nothing }

  - name: respects a pause
    results: { journal_shows_no_pause: { lines: [consumer paused by an operator] } }
    expect: { outcome: declines, because: journal_shows_no_pause }

  - name: leaves a rate limit in the log to the team's consent
    facts: { log: { lines: ["HTTP 429 from the mail provider"] } }
    expect: { outcome: runs, steps: [restart] }

  - name: does not restart while a peer is unreachable
    results: { waits_for_no_failed_peer: { blocked_on: ["10.0.0.5:25"] } }
    expect: { outcome: declines, because: waits_for_no_failed_peer }
