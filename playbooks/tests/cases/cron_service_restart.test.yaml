defaults:
  service: { name: cron, unit: cron.service }
  facts:
    service: { can_restart: true, is_running: false, names: [cron] }
    unit: { name: cron.service, is_active: false, is_changing: false }
    cause: { kind: crashed }
  results: { no_other_daemon: { count: 0 } }

cases:
  - name: starts a daemon that has exited
    expect: { outcome: runs, steps: [restart] }

  - name: does not start a second daemon, which would run every job twice
    results: { no_other_daemon: { count: 1 } }
    expect: { outcome: declines, because: no_other_daemon }

  - name: leaves a running daemon and its jobs alone
    facts: { service: { is_running: true }, unit: { is_active: true }, cause: { kind: hung } }
    expect: { outcome: declines, because: cron_has_exited }
