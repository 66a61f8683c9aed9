defaults:
  service: { name: rsyslog, unit: rsyslog.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: rsyslog.service, is_active: false, is_changing: false }
    cause: { kind: crashed }
    open_logs: { stale_writes: [] }
    disk: { used_percent: 40 }

cases:
  - name: restarts rsyslog after a crash and sends a test message
    expect: { outcome: runs, steps: [restart, send_test_message] }

  - name: does not start it on a full disk
    facts: { disk: { used_percent: 100 } }
    expect: { outcome: declines, because: logs_have_room }

  - name: does not restart it with an invalid configuration
    results: { config_is_valid: { tested: true, valid: false } }
    expect: { outcome: declines, because: config_is_valid }

  - name: keeps the queue of a daemon that runs
    facts: { unit: { is_active: true }, cause: { kind: none } }
    expect: { outcome: declines, because: is_down_or_writes_a_stale_log }
