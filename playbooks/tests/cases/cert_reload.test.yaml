defaults:
  service: { name: shop, unit: shop.service }
  facts:
    service: { product: "" }
    unit: { can_reload: true }
    certificate:
      days_left: 3
      on_disk: { days_left: 89, is_served: false, is_trusted: true, key: matches, missing_names: [] }

cases:
  - name: reloads to serve the renewed certificate
    expect: { outcome: runs, steps: [reload] }

  - name: treats the reload as a change while the served one has time left
    facts: { certificate: { days_left: 45 } }
    expect: { outcome: runs, steps: [replace_valid_certificate] }

  - name: restarts an application that cannot reload once the old one has expired
    facts: { unit: { can_reload: false }, certificate: { days_left: -1 } }
    expect: { outcome: runs, steps: [restart] }

  - name: does not restart while the old one is valid
    facts: { unit: { can_reload: false } }
    expect: { outcome: declines, because: restart_is_justified }

  - name: does not serve a certificate that lacks a name
    facts: { certificate: { on_disk: { missing_names: [www.example.com] } } }
    expect: { outcome: declines, because: clients_will_accept_it }

  - name: does not load a certificate without its key
    facts: { certificate: { on_disk: { key: mismatched } } }
    expect: { outcome: declines, because: clients_will_accept_it }
