defaults:
  service: { name: filebeat, unit: filebeat.service }
  incident:
    events:
      - kind: check_failed
        message: no line has arrived for 10 min
        fields: { check: logs-arrive, output: no line has arrived for 10 min }
  facts:
    unit: { is_active: true }
    open_logs: { stale_reads: [{ path: /var/log/shop/app.log.1, unread_bytes: 0 }] }
    process: { peers: [{ unsent_bytes: 0 }] }

cases:
  - name: restarts a shipper that has finished the rotated log
    expect: { outcome: runs, steps: [restart] }

  - name: does not skip the rest of the old log
    facts: { open_logs: { stale_reads: [{ path: /var/log/shop/app.log.1, unread_bytes: 52000 }] } }
    expect: { outcome: declines, because: old_log_is_finished }

  - name: does not lose lines that are on their way
    facts: { process: { peers: [{ unsent_bytes: 8000 }] } }
    expect: { outcome: declines, because: nothing_is_unsent }
