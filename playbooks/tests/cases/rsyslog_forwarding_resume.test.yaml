defaults:
  service: { name: rsyslog, unit: rsyslog.service }
  incident:
    events:
      - kind: check_failed
        message: no line has arrived for 10 min
        fields: { check: logs-arrive, output: no line has arrived for 10 min }
  facts:
    unit: { is_active: true }
    rsyslog:
      is_suspended: true
      has_damaged_queue: false
      has_volatile_queue: false
      destinations: { addresses: ["10.0.0.9:514"], unavailable: [] }

cases:
  - name: restarts rsyslog once its server is back
    expect: { outcome: runs, steps: [restart] }

  - name: does not lose the messages in its memory
    facts: { rsyslog: { has_volatile_queue: true } }
    expect: { outcome: declines, because: no_message_would_be_lost }

  - name: does not restart while the server is down
    facts: { rsyslog: { destinations: { unavailable: ["10.0.0.9:514"] } } }
    expect: { outcome: declines, because: server_is_back_but_nothing_arrives }
