defaults:
  service: { name: shop, unit: shop.service }
  facts:
    service: { can_restart: true, is_proxy: false, product: "" }
    unit: { name: shop.service, is_active: true, is_changing: false }
    process: { open_files_percent: 100, active_clients: 2 }
  results: { host_is_not_exhausted: { value: 5.0 } }

cases:
  - name: restarts a service that has leaked descriptors
    expect: { outcome: runs, steps: [restart] }

  - name: does not drop clients that use the descriptors
    facts: { process: { active_clients: 900 } }
    expect: { outcome: declines, because: clients_are_not_the_cause }

  - name: does not restart a database
    facts: { service: { product: redis } }
    expect: { outcome: declines, because: is_not_a_connection_server }

  - name: does not blame the service if the host is out of descriptors
    results: { host_is_not_exhausted: { value: 99.0 } }
    expect: { outcome: declines, because: host_is_not_exhausted }
