defaults:
  service: { name: rabbitmq }
  facts: { rabbitmq: { is_running: true, stopped_vhosts: [orders] } }
  results: { disk_has_space: { used_percent: 40.0 } }

cases:
  - name: restarts only the virtual host that is down
    expect: { outcome: runs, steps: [restart_vhost], actions: { restart_vhost: "--vhost=orders" } }

  - name: does not restart its message store on a full disk
    results: { disk_has_space: { used_percent: 100.0 } }
    expect: { outcome: declines, because: disk_has_space }

  - name: leaves a broker alone that is still booting
    facts: { rabbitmq: { is_running: false } }
    expect: { outcome: declines, because: broker_runs }
