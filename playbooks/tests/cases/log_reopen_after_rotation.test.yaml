defaults:
  service: { name: shop, unit: shop.service }
  facts:
    unit: { is_active: true, can_reload: true }
    open_logs: { stale_writes: [{ path: /var/log/shop/app.log.1, is_deleted: false }] }

cases:
  - name: reloads a service that writes to its rotated log
    expect: { outcome: runs, steps: [reload] }

  - name: does not restart a service that cannot reload
    facts: { unit: { can_reload: false } }
    expect: { outcome: declines, because: can_reload }

  - name: does not load an invalid configuration
    results: { config_is_valid: { tested: true, valid: false } }
    expect: { outcome: declines, because: config_is_valid }

  - name: does not race with logrotate
    results: { logrotate_has_finished: { count: 1 } }
    expect: { outcome: declines, because: logrotate_has_finished }
