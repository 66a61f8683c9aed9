defaults:
  service: { name: docker, unit: docker.service }
  facts:
    service: { can_restart: true, is_running: true }
    unit: { name: docker.service, is_active: true, is_changing: false }
    cause: { kind: hung }
  results: { does_not_respond: { exit: 124 }, still_does_not_respond: { exit: 124 } }

cases:
  - name: restarts a daemon that does not respond
    expect: { outcome: runs, steps: [restart] }

  - name: does not end every container because the daemon was slow once
    results: { still_does_not_respond: { exit: 0 } }
    expect: { outcome: declines, because: still_does_not_respond }

  - name: does not restart the daemon for a service that runs in it
    service: { name: shop, unit: docker-shop.service }
    expect: { outcome: declines, because: service_is_product }
