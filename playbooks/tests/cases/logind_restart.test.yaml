defaults:
  service: { name: systemd-logind, unit: systemd-logind.service }
  facts:
    service: { can_restart: true, is_running: true, is_suspended: true }
    unit: { name: systemd-logind.service, is_active: true, is_changing: false }
    cause: { kind: hung }
    process: { uninterruptible: 0 }
  results: { bus_responds: { exit: 0 }, lists_no_sessions: { exit: 124 } }

cases:
  - name: restarts a daemon that is suspended
    expect: { outcome: runs, steps: [restart] }

  - name: does not blame it if the bus hangs
    results: { bus_responds: { exit: 1 } }
    expect: { outcome: declines, because: bus_responds }

  - name: leaves it alone once it responds again
    results: { lists_no_sessions: { exit: 0 } }
    expect: { outcome: declines, because: lists_no_sessions }
