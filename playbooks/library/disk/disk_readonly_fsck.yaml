metadata:
  name: disk_readonly_fsck
  version: "2.0.0"
  summary: Unmount a file system that has errors, repair it with fsck and mount it again.
  description: >
    The kernel turned a file system read-only after it found errors in it: "EXT4-fs error", "Aborting
    journal", "Remounting filesystem read-only", "error count since last fsck", "run e2fsck". Once a
    person agrees, stops the service that uses it, unmounts it, lets fsck make the repairs that are
    safe, mounts it and starts the service again.
  tags: [disk, ext4, fsck, read-only, repair]
  impact: change
  idempotent: true
  services: []
  not_when:
    - the device itself reports medium errors or has been removed
  signature:
    series:
      - { metric: "node_filesystem_readonly*", direction: above }
      - { metric: "node_filesystem_device_error*", direction: above }
    logs:
      - "EXT4-fs error"
      - "remounting filesystem read-only"
      - "aborting journal on device"
      - "error count since last fsck"
      - "run (e2)?fsck"
  max_route: ask
  scope: host
  max_duration: 2h
  references:
    - https://man7.org/linux/man-pages/man8/e2fsck.8.html
    - https://man7.org/linux/man-pages/man8/fsck.8.html

parameters:
  mount:
    type: text
    description: The mount point.
    from: incident.events.filter(e, e.kind == 'filesystem_read_only')[0].origin
    pattern: "/[A-Za-z0-9_.@/-]+"
  unit:
    type: text
    description: The unit that uses the file system. It is stopped during the repair.
    from: service.unit
    default: ""
    pattern: "([A-Za-z0-9_.@:-]+\\.service)?"

diagnose:
  - name: is_read_only
    type: command
    argv: [findmnt, --noheadings, --output=TARGET, --options=ro, --mountpoint, "${params.mount}"]
    expect_exit: [0, 1]
    expect: result.stdout != ''
  - name: kernel_reports_errors
    type: command
    argv: [dmesg, --kernel, "--level=emerg,alert,crit,err"]
    expect: "result.stdout.matches('(?i)ext4-fs.*error|aborting journal|remounting filesystem read-only')"

pre_execution_checks:
  - use: severity_warrants_action
  - name: is_not_a_system_mount
    type: condition
    condition: "!(params.mount in ['/', '/usr', '/var', '/boot', '/boot/efi'])"
    fail_action: escalate
    reason: These file systems are checked at boot.
  - name: device
    type: command
    argv: [findmnt, --noheadings, --output=SOURCE, --options=ro, --mountpoint, "${params.mount}"]
    expect: "result.stdout.matches('^/dev/[A-Za-z0-9_./-]+$')"
    fail_action: escalate
  - name: unit_before
    type: command
    when: params.unit != ''
    argv: [systemctl, show, --property=ActiveState, --value, --, "${params.unit}"]

steps:
  - name: stop_service
    type: systemd_unit
    when: params.unit != ''
    unit: ${params.unit}
    operation: stop
    timeout: 2m
  - name: unmount
    type: command
    argv: [nsenter, --target, "1", --mount, --, umount, "${params.mount}"]
    timeout: 1m
    retries: 3
    retry_delay: 5s
    reason: It fails while the file system is in use, and is never forced.
  - name: repair
    type: command
    argv: [fsck, -p, "${checks.device.stdout}"]
    expect_exit: [0, 1]
    timeout: 1h
    fail_action: rollback
    reason: With `-p`, fsck makes only safe repairs and fails if one needs a decision.
  - name: mount
    type: command
    argv: [nsenter, --target, "1", --mount, --, mount, "${params.mount}"]
    timeout: 1m
  - name: start_service
    type: systemd_unit
    when: params.unit != ''
    unit: ${params.unit}
    operation: start
    expect_state: active
    timeout: 2m
    fail_action: escalate
    reason: The repaired file system stays mounted even if the service does not start.

verification:
  - name: is_writable
    type: command
    argv: [nsenter, --target, "1", --mount, --,
      findmnt, --noheadings, --output=TARGET, --options=rw, --mountpoint, "${params.mount}"]
    expect: result.stdout != ''
    hold: 10s
    fail_action: escalate
    reason: The repair cannot be undone, and the file system is mounted again.
  - name: service_responds
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    retries: 10
    fail_action: escalate
    reason: The repaired file system stays mounted even if the service does not respond.

rollback:
  - name: mount_read_only
    type: command
    when: steps.?unmount.?exit.orValue(1) == 0
    argv: [nsenter, --target, "1", --mount, --, mount, -o, ro, "${params.mount}"]
    undoes: unmount
    timeout: 1m
  - name: start_service_again
    type: systemd_unit
    when: checks.?unit_before.?stdout.orValue('') == 'active' && steps.?unmount.?exit.orValue(1) != 0
    unit: ${params.unit}
    operation: start
    undoes: stop_service
    timeout: 2m
    reason: After a failed repair, the service stays stopped until an operator has checked the data.
