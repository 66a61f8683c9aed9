metadata:
  name: network_device_create
  version: "2.0.0"
  summary: Have systemd-networkd recreate a virtual network device that was deleted.
  description: >
    A virtual network device is gone: a bridge, VLAN, bond, dummy or tunnel was deleted, "Cannot find device br0",
    "Device does not exist", "Network is unreachable" for its address, although systemd-networkd has it in its files.
    Lets systemd-networkd make what is missing, with its addresses and routes.
  tags: [network, bridge, vlan, dummy, tunnel, networkd]
  impact: change
  requires: [networkctl >= 244]
  idempotent: true
  proof: proven
  services: []
  not_when: [the interface is there and has no carrier]
  signature:
    series: [{ metric: check.state, direction: above }, { metric: health.up, direction: below }]
    logs:
      - "cannot find device"
      - "(device|interface) .*(does not exist|not found|no such device|is (gone|missing))"
      - "network is unreachable"
  max_route: execute
  scope: host
  max_duration: 3m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.netdev.html
    - https://www.freedesktop.org/software/systemd/man/latest/networkctl.html

parameters:
  missing: { obsolete: true }

diagnose:
  - { use: networkd_devices_exist, name: device_is_missing, with: { expected: false }, measures: true }
  - { name: networkd_runs, type: systemd_unit, unit: systemd-networkd.service, expect: result.active_state == 'active' }

pre_execution_checks:
  - use: severity_warrants_action
  - { use: networkd_devices_exist, name: device_is_still_missing, with: { expected: false }, fail_action: escalate }
  - name: networkd_age
    type: inspect
    source: processes
    where: item.unit == 'systemd-networkd.service'
    select: item.age_seconds
    expect: result.count > 0
    fail_action: escalate
    reason: Another network manager does not read these files.
  - name: no_pending_changes
    type: inspect
    source: files
    path: /{etc,run}/systemd/network
    depth: 2
    where: item.type == 'file' && item.age_seconds + 1 < max(checks.networkd_age.items)
    select: item.path
    expect: result.count == 0
    fail_action: escalate
    reason: A reload would also apply the changes made since networkd started.

steps:
  - { name: reload_networkd, type: command, argv: [networkctl, reload], reverses: a network device was deleted }

verification:
  - { use: networkd_devices_exist, retries: 10, retry_delay: 500ms, hold: 2s }
  - use: health_check_recovers

no_rollback_reason: networkd would recreate a configured device at its next reload or start.
