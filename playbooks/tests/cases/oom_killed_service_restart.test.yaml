defaults:
  service: { name: shop, unit: shop.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit:
      name: shop.service
      is_active: false
      is_changing: false
      signal: 9
      is_job: false
      is_crash_looping: false
    cause: { kind: out_of_memory }
  results: { memory_suffices: { value: 40.0 } }

cases:
  - name: starts the service once memory is free
    expect: { outcome: runs, steps: [start] }

  - name: does not start it while memory is short
    results: { memory_suffices: { value: 97.0 } }
    expect: { outcome: declines, because: memory_suffices }

  - name: does not start a service that is killed again and again
    facts: { unit: { is_crash_looping: true } }
    expect: { outcome: declines, because: not_recurring }

  - name: does not repeat a job
    facts: { unit: { is_job: true } }
    expect: { outcome: declines, because: start_treats_cause }
