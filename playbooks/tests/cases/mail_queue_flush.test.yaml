defaults:
  service: { name: postfix, relay_url: "smtp://10.0.0.25:25" }
  facts: { peers: { unavailable: [] } }
  results: { queue: { stdout: '{"queue_name": "deferred", "queue_id": "4F2A1C"}' } }

cases:
  - name: retries deferred mail once the relay is back
    expect: { outcome: runs, steps: [flush], actions: { flush: postqueue -f } }

  - name: does not lengthen the back-off while the relay is down
    facts: { peers: { unavailable: ["10.0.0.25:25"] } }
    expect: { outcome: declines, because: relay_is_up }

  - name: does nothing for mail that is on hold
    results: { queue: { stdout: '{"queue_name": "hold", "queue_id": "4F2A1C"}' } }
    expect: { outcome: declines, because: deferred }
