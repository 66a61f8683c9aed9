defaults:
  service: { name: postfix, unit: postfix.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: postfix.service, is_active: false, is_changing: false }
    cause: { kind: crashed }
  results: { master_is_gone: { exit: 1 }, master_is_still_gone: { exit: 1 } }

cases:
  - name: restarts Postfix without a master process
    expect: { outcome: runs, steps: [restart] }

  - name: leaves a running master and its deliveries alone
    facts: { cause: { kind: none } }
    results: { master_is_gone: { exit: 0 } }
    expect: { outcome: declines, because: master_is_gone }

  - name: does not restart on a full spool
    facts: { cause: { kind: disk_full } }
    expect: { outcome: declines, because: cause_is_treatable }
