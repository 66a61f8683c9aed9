defaults:
  service: { name: systemd-journald, unit: systemd-journald.service }
  facts:
    service: { can_restart: true, is_running: true, is_suspended: true }
    unit: { name: systemd-journald.service, is_active: true, is_changing: false }
    cause: { kind: hung }
    process: { uninterruptible: 0 }
  results: { journal_cannot_sync: { exit: 124 }, run_has_space: { free_bytes: 800000000 } }

cases:
  - name: restarts a daemon that is suspended
    expect: { outcome: runs, steps: [restart] }

  - name: leaves a daemon alone that is only slow
    facts: { service: { is_suspended: false } }
    expect: { outcome: declines, because: not_working }

  - name: does not restart it while /run is full
    results: { run_has_space: { free_bytes: 0 } }
    expect: { outcome: declines, because: run_has_space }
