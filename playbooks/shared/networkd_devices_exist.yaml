summary: Test whether every virtual device that systemd-networkd is configured to create exists.
parameters:
  expected: { type: boolean, default: true, description: Whether all must exist or one must be missing. }
steps:
  # An item is the name of an existing device, or `configured:` and the name of a configured one.
  - name: networkd_devices_exist
    type: inspect
    source: files
    path: [/sys/class/net/*, "/{etc,run}/systemd/network/*.netdev"]
    where: item.directory == '/sys/class/net' || item.type == 'file' && item.text.contains('[NetDev]')
    select: >-
      item.directory == '/sys/class/net' ? item.name :
      'configured:' + item.text.capture(r'(?m)^\[NetDev\][^\[]*^Name=(\S+)')
    expect: result.items.all(name, name.replace('configured:', '') in result.items) == with.expected
