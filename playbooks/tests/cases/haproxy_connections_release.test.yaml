defaults:
  service: { name: haproxy, unit: haproxy.service }
  facts:
    process: { count: 2, unaccepted: 12, returning_clients: 0 }
    haproxy: { responds: true, config_changed: false, requests_per_second: 0 }

cases:
  - name: reloads if idle connections fill the limit
    expect: { outcome: runs, steps: [reload] }

  - name: does not double the load of real traffic
    facts: { haproxy: { requests_per_second: 400 } }
    expect: { outcome: declines, because: connections_are_idle }

  - name: does not apply an edit that is not loaded yet
    facts: { haproxy: { config_changed: true } }
    expect: { outcome: declines, because: config_is_the_one_in_use }

  - name: does not pile up old workers
    facts: { process: { count: 11 } }
    expect: { outcome: declines, because: few_old_workers_remain }
