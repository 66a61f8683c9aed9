defaults:
  service: { name: shop, unit: shop.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: shop.service, is_active: false, is_changing: false, is_failed: true, is_job: false }
    cause: { kind: crashed, cleared: missing_file }

cases:
  - name: starts a service whose file is back
    expect: { outcome: runs, steps: [restart] }

  - name: does not start it while the file is missing
    facts: { cause: { kind: missing_file, cleared: null } }
    expect: { outcome: declines, because: obstacle_is_gone }

  - name: does not repeat a job
    facts: { unit: { is_job: true } }
    expect: { outcome: declines, because: failed_and_obstacle_is_gone }
