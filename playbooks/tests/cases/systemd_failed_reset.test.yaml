defaults:
  service: { name: shop, unit: shop.service }
  facts:
    unit:
      name: shop.service
      is_failed: true
      hit_start_limit: true
      is_job: false
      is_transient: false
      exit_status: 0
      signal: 9
      result: signal
    cause: { kind: crash_loop }

cases:
  - name: resets and starts a unit that was killed too often
    expect: { outcome: runs, steps: [reset, start], actions: { start: shop.service } }

  - name: leaves a job to its timer
    facts: { unit: { is_job: true, signal: 0 }, trigger: { unit: shop.timer, is_failed: false } }
    expect: { outcome: runs, steps: [reset] }

  - name: does not start a program that fails by itself
    facts: { unit: { exit_status: 1, signal: 0, result: exit-code } }
    expect: { outcome: declines, because: did_not_end_by_itself }

  - name: does not hide a job that nothing would run again
    facts: { unit: { is_job: true, signal: 0 } }
    expect: { outcome: declines, because: job_has_a_trigger }
