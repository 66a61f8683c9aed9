defaults:
  service: { name: node-exporter, unit: prometheus-node-exporter.service }
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: prometheus-node-exporter.service, is_active: false, is_changing: false }
    cause: { kind: crashed }

cases:
  - name: restarts an exporter that crashed
    expect: { outcome: runs, steps: [restart] }

  - name: does not restart an application because its metrics cannot be scraped
    service: { name: shop, unit: shop.service }
    expect: { outcome: declines, because: service_is_product }

  - name: does not restart an exporter whose database is down
    service: { name: postgres-exporter, unit: postgres-exporter.service }
    facts: { cause: { kind: dependency_down } }
    expect: { outcome: declines, because: cause_is_treatable }
