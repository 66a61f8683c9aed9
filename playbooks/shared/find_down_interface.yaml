summary: Choose the interface that is set down although it should be up, as `checks.interface.name`.
parameters:
  interface: { type: text, description: "The interface. If empty, the only one that is configured or has an address." }
steps:
  # The lowest bit of the flags is IFF_UP.
  - name: down
    type: inspect
    source: lines
    path: /sys/class/net/*/flags
    pattern: "[02468ace]$"
    select: item.path.dirname().basename()
  - name: configured
    type: inspect
    source: files
    path: /{etc,run}/systemd/network/*.network
    where: >-
      item.type == 'file' && !item.text.matches('(?m)^(ActivationPolicy=(always-down|down|manual)|Unmanaged=[yt1])')
    select: item.text.capture(r'(?m)^Name=(\S+)$')
  - { name: addresses, type: command, argv: [ip, -4, -oneline, address, show] }
  - name: interface
    type: value
    values:
      addressed: checks.addresses.stdout.captures(r'(?m)^\d+:\s+(\S+)')
      wanted: "with.interface != '' ? [with.interface] : checks.configured.items + result.addressed"
      name: checks.down.items.filter(name, name in result.wanted).join(' ')
      is_declared: with.interface != '' || result.name in checks.configured.items
    expect: result.name.matches(r'^\S+$')
    fail_action: escalate
    reason: No such interface is down, or several are. In that case, configure the service's `interface`.
