defaults:
  service: { name: rabbitmq, queue: orders, consumer_unit: worker.service }
  facts:
    rabbitmq: { own_consumers: 0, queues: [{ name: orders, ready: 120, consumers: 0 }] }
    worker: { state: idle }

cases:
  - name: restarts the consumer of a queue that has none
    expect: { outcome: runs, steps: [restart_consumer], actions: { restart_consumer: worker.service } }

  - name: does not abort a long job
    facts: { worker: { state: busy } }
    expect: { outcome: declines, because: is_not_working_or_blocked }

  - name: does not undo a pause
    results: { journal_shows_no_pause: { lines: [consumption paused by the operator] } }
    expect: { outcome: declines, because: journal_shows_no_pause }
