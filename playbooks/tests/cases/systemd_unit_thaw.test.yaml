defaults:
  service: { name: shop, unit: shop.service }
  facts: { unit: { is_active: true, is_frozen: true } }

cases:
  - name: thaws a frozen unit
    expect: { outcome: runs, steps: [thaw], actions: { thaw: systemctl thaw shop.service } }

  - name: does not thaw it while its files are copied
    results: { no_copy_is_running: { count: 1 } }
    expect: { outcome: declines, because: no_copy_is_running }
