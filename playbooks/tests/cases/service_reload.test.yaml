defaults:
  service: { name: shop, unit: shop.service }
  facts: { unit: { is_active: true, can_reload: true }, health: { is_up: true } }

cases:
  - name: reloads a running service
    expect: { outcome: runs, steps: [reload] }

  - name: does not load an invalid configuration
    results: { config_is_valid: { tested: true, valid: false } }
    expect: { outcome: declines, because: config_is_valid }

  - name: does not serve a certificate that it has not examined
    incident: { events: [{ message: the certificate has expired }] }
    expect: { outcome: declines, because: not_a_certificate }

  - name: does not reload a service that is down
    facts: { health: { is_up: false } }
    expect: { outcome: declines, because: responds }
