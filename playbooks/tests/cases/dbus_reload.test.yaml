defaults:
  facts: { unit: { is_active: true } }

cases:
  - name: reloads the bus without restarting it
    expect: { outcome: runs, steps: [reload], actions: { reload: reload unit dbus.service } }

  - name: leaves a bus that is down to an operator
    facts: { unit: { is_active: false } }
    expect: { outcome: declines, because: bus_is_still_running }
