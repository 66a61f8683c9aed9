defaults:
  service: { name: shop }
  facts:
    health: { failure: stalled }
    stack: { loses_nothing: true, all_work: true }
    cause: { kind: unknown, restart: open, is_unexplained: true }
    worker: { state: awaiting_response, is_disconnected: false, broker_restarted: false, awaits_database: false }

cases:
  - name: restarts a worker that takes no jobs
    expect: { outcome: runs, steps: [restart] }

  - name: waits for a broker that is down
    facts: { stack: { all_work: false } }
    expect: { outcome: declines, because: has_stalled }

  - name: lets a query finish
    facts: { worker: { awaits_database: true } }
    expect: { outcome: declines, because: awaits_no_database }

  - name: lets a worker wait for its rate limit
    facts: { worker: { state: idle } }
    expect: { outcome: declines, because: is_held_up }

  - name: restarts an idle worker that has lost its broker
    facts: { worker: { state: idle, is_disconnected: true } }
    expect: { outcome: runs, steps: [restart] }
