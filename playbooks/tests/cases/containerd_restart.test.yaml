defaults:
  service: { name: containerd, unit: containerd.service }
  facts:
    service: { can_restart: true, is_running: true }
    unit: { name: containerd.service, is_active: true, is_changing: false }
    cause: { kind: hung }
  results: { does_not_respond: { exit: 124 }, still_does_not_respond: { exit: 124 } }

cases:
  - name: restarts a daemon that does not respond
    expect: { outcome: runs, steps: [restart] }

  - name: leaves a daemon alone that responds
    results: { does_not_respond: { exit: 0 } }
    expect: { outcome: declines, because: does_not_respond }

  - name: leaves a daemon alone that was only slow
    results: { still_does_not_respond: { exit: 0 } }
    expect: { outcome: declines, because: still_does_not_respond }

  - name: does not restart on a full disk
    facts: { cause: { kind: disk_full } }
    expect: { outcome: declines, because: cause_is_treatable }
