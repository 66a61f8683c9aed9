defaults:
  service: { name: shop, unit: shop.socket }
  facts:
    trigger: { is_failed: true, result: trigger-limit-hit, is_rate_limited: false, activates: { unit: shop.service } }

cases:
  - name: resets the service and the socket, and starts the socket
    expect:
      outcome: runs
      steps: [reset_service, reset_socket, start_socket]
      actions: { start_socket: shop.socket }

  - name: waits until the burst has passed
    facts: { trigger: { is_rate_limited: true } }
    expect: { outcome: declines, because: burst_has_passed }

  - name: leaves a socket alone that cannot bind
    facts: { trigger: { result: resources } }
    expect: { outcome: declines, because: hit_a_rate_limit }
