defaults:
  service:
    name: nginx
    unit: nginx.service
    software: nginx
    upstream_unit: shop.service
    upstream_address: "127.0.0.1:8080"
  facts:
    service: { can_restart: true, is_running: false }
    unit: { name: shop.service, is_active: false, is_changing: false }
    cause: { kind: crashed }
    upstreams: { ports: [8080] }

cases:
  - name: restarts the application and not the proxy
    expect: { outcome: runs, steps: [restart], actions: { restart: shop.service } }

  - name: does not start the old release after the proxy has moved on
    facts: { upstreams: { ports: [8081] } }
    expect: { outcome: declines, because: proxy_still_uses_it }

  - name: leaves an application alone that responds with errors
    facts: { cause: { kind: erroring } }
    expect: { outcome: declines, because: upstream_crashed_or_hangs }

  - name: leaves a release that has never worked to its own incident
    facts: { changes: { items: [{ part: release, state: unverified }] } }
    expect: { outcome: declines, because: upstream_has_worked_as_deployed }
