defaults:
  service: { name: nats, consumer_unit: indexer.service, subject: orders }
  facts: { nats: { slow_consumers: 1, subscribers: 0 }, activity: { is_working: false } }

cases:
  - name: restarts the consumer and not the server
    expect: { outcome: runs, steps: [restart_consumer], actions: { restart_consumer: indexer.service } }

  - name: leaves a consumer alone that has subscribed again
    facts: { nats: { subscribers: 1 } }
    expect: { outcome: declines, because: consumer_is_still_gone }

  - name: does not abort the work of a busy consumer
    facts: { activity: { is_working: true } }
    expect: { outcome: declines, because: consumer_is_not_working }
