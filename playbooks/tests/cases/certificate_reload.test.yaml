defaults:
  service: { name: shop, unit: shop.service }
  facts:
    renewal: { unloaded: /etc/ssl/shop.pem, is_reload_due: true, can_reload: true }

cases:
  - name: loads a renewed certificate
    expect: { outcome: runs, steps: [reload] }

  - name: does not load a pending edit
    facts: { renewal: { hazard: an edit is pending } }
    expect: { outcome: declines, because: is_outdated }

  - name: does not load a certificate while the served one has time left
    facts: { renewal: { is_reload_due: false } }
    expect: { outcome: declines, because: is_outdated }
