defaults:
  service: { name: nats, unit: nats-server.service }
  facts:
    unit: { main_pid: 600 }
    nats: { is_target: true, jetstream: hung, store_dir: /var/lib/nats }
    activity: { is_working: false }
  results: { store_has_space: { used_percent: 40.0 }, await_restart: { active_state: active, main_pid: 700 } }

cases:
  - name: restarts the server once its store has space
    expect: { outcome: runs, steps: [begin_restart, await_restart] }

  - name: kills a server whose shutdown waits for the streams
    results: { await_restart: { active_state: deactivating, main_pid: 600 } }
    expect: { outcome: runs, steps: [begin_restart, kill_if_stuck] }

  - name: does not restart on a full disk
    results: { store_has_space: { used_percent: 100.0 } }
    expect: { outcome: declines, because: store_has_space }

  - name: leaves a server alone that is writing its store
    facts: { activity: { is_working: true } }
    expect: { outcome: declines, because: is_not_working }
