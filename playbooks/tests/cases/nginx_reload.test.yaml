defaults:
  service: { name: nginx }
  facts: { nginx: { upstream_has_moved: true } }
  results: { master_still_runs: { count: 1 } }

cases:
  - name: signals the master if an upstream has moved
    expect: { outcome: runs, steps: [reload], actions: { reload: HUP } }

  - name: does not reload for an upstream that is itself down
    facts: { nginx: { upstream_has_moved: false } }
    expect: { outcome: declines, because: upstream_moved_or_worker_crashed }

  - name: does not load an invalid configuration
    results: { config_is_valid: { tested: true, valid: false } }
    expect: { outcome: declines, because: config_is_valid }
