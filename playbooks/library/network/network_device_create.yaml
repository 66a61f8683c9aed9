metadata:
  name: network_device_create
  version: "1.0.0"
  description: >
    A virtual network device is gone: a bridge, VLAN, bond, dummy or tunnel was deleted, "Cannot find device
    br0", "Device does not exist", "Network is unreachable" for its address, although systemd-networkd has it in
    its files. Lets systemd-networkd make what is missing, with its addresses and routes.
  tags: [network, bridge, vlan, dummy, tunnel, networkd]
  impact: change
  requires: [networkctl >= 244]
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the interface is there and has no carrier
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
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
  missing:
    type: text
    description: An awk program that names each device of systemd-networkd's files that the kernel does not have.
    default: >-
      FNR == 1 { section = "" } /^\[/ { section = $1 }
      section == "[NetDev]" && /^Name=[A-Za-z0-9_.:@-]+$/ { name = substr($0, 6);
      state = "/sys/class/net/" name "/operstate"; if ((getline line < state) < 0) print name; else close(state) }

diagnose:
  - name: a_device_of_its_files_is_gone
    measures: true
    type: command
    argv: [find, /etc/systemd/network, /run/systemd/network, -maxdepth, "1", -name, "*.netdev", -exec, awk, "${params.missing}", "{}", +]
    expect_exit: [0, 1]
    expect: result.stdout != ''
  - name: networkd_is_at_work
    type: systemd_unit
    unit: systemd-networkd.service
    expect: result.active_state == 'active'

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: one_is_gone
    type: command
    argv: [find, /etc/systemd/network, /run/systemd/network, -maxdepth, "1", -name, "*.netdev", -exec, awk, "${params.missing}", "{}", +]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    timeout_seconds: 5
    fail_action: escalate
  - name: networkd_is_active
    type: systemd_unit
    unit: systemd-networkd.service
    expect_state: active
    fail_action: escalate
    reason: Another network manager has files of its own.
  - name: when_it_read_its_files
    type: command
    argv: [systemctl, show, --property=ActiveEnterTimestamp, --value, systemd-networkd.service]
    expect: result.stdout.trim() != ''
    timeout_seconds: 5
    fail_action: escalate
  - name: no_file_has_changed_since
    type: command
    argv: [find, /etc/systemd/network, /run/systemd/network, -type, f, -newermt, "${checks.when_it_read_its_files.stdout.trim()} 1 second", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout_seconds: 5
    fail_action: escalate
    reason: What somebody has written and not put in force yet would be with it.

steps:
  - name: make_what_is_missing
    reverses: a network device was deleted
    type: command
    argv: [networkctl, reload]
    timeout_seconds: 30
    fail_action: escalate

verification:
  - name: none_is_gone
    type: command
    argv: [find, /etc/systemd/network, /run/systemd/network, -maxdepth, "1", -name, "*.netdev", -exec, awk, "${params.missing}", "{}", +]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout_seconds: 5
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 10
    retry_delay: 1s

no_rollback_reason: The files say what is meant; a device that is missing serves nobody.
