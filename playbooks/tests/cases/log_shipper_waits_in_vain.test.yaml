defaults:
  service: { name: fluent-bit, unit: fluent-bit.service }
  incident:
    events:
      - kind: check_failed
        message: no line has arrived for 10 min
        fields: { check: logs-arrive, output: no line has arrived for 10 min }
  facts:
    unit: { is_active: true }
    open_logs: { stale_reads: [] }
    activity: { stands_still: true }
    process: { stopped: [], peers: [{ state: established, is_local: false, unsent_bytes: 8000 }] }
    peers: { addresses: ["10.0.0.9:24224"], unavailable: [] }

cases:
  - name: restarts a shipper whose connection is dead
    expect: { outcome: runs, steps: [restart] }

  - name: keeps its buffer while the collector is down
    facts: { peers: { unavailable: ["10.0.0.9:24224"] } }
    expect: { outcome: declines, because: collector_accepts_connections }

  - name: does not blame it if the collector has acknowledged everything
    facts: { process: { peers: [{ state: established, is_local: false, unsent_bytes: 0 }] } }
    expect: { outcome: declines, because: connection_is_dead }

  - name: leaves a slow shipper alone
    facts: { activity: { stands_still: false } }
    expect: { outcome: declines, because: makes_no_progress }
