metadata:
  name: old_kernels_remove
  version: "1.0.0"
  description: >
    /boot is full of old kernels: upgrades left one after the other, disk usage of /boot is near 100
    percent, vmlinuz and initrd.img lie there for many versions, and the next security update fails with "No
    space left on device", "update-initramfs: failed" or "You need at least … in /boot". Lets apt remove
    the kernels that it installed by itself and that are neither the newest, the one before it, nor
    running.
  tags: [disk, boot, kernel, apt, cleanup]
  impact: change
  idempotent: true
  proof: proven
  services: [apt, unattended-upgrades]
  not_when:
    - packages are half installed
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: "node_filesystem_avail_bytes*", direction: below }
    logs:
      - "/boot/.*no space left on device"
      - "(update-initramfs|mkinitramfs|dracut).*(fail|no space)"
      - "(vmlinuz|initrd\\.img)\\S* [0-9.]+ [kMGT]?B under "
      - "B under /boot$"
  max_route: execute
  scope: host
  max_duration: 15m
  references:
    - https://manpages.debian.org/apt-get
    - https://wiki.debian.org/UnattendedUpgrades

diagnose:
  - name: it_is_boot
    type: condition
    condition: incident.labels.mount == '/boot'
  # What would go, told by apt itself; it changes nothing.
  - name: there_are_kernels_that_nobody_needs
    type: command
    argv: [apt-get, --simulate, -q, --purge, autoremove]
    expect: "result.stdout.matches('(?m)^(Remv|Purg) linux-image-[0-9]')"
    timeout: 3500ms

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
  - name: the_running_kernel
    type: command
    argv: [uname, --kernel-release]
    timeout_seconds: 5
  - name: there_are_old_kernels
    type: command
    argv: [apt-get, --simulate, -q, --purge, autoremove]
    expect: "result.stdout.matches('(?m)^(Remv|Purg) linux-image-[0-9]')"
    timeout: 1m
    reason: What apt still needs, or somebody installed by hand, stays.
    fail_action: escalate
  - name: nothing_but_kernels_would_go
    type: command
    argv: [apt-get, --simulate, -q, --purge, autoremove]
    expect: >-
      !result.stdout.matches('(?m)^(Inst|Conf) ') &&
      !result.stdout.matches('(?m)^(Remv|Purg) ([^l]|l[^i]|li[^n]|lin[^u]|linu[^x]|linux[^-])') &&
      !result.stdout.contains('-' + checks.the_running_kernel.stdout + ' ')
    timeout: 1m
    fail_action: escalate
    reason: Whether other packages may go, a person has to say.

steps:
  - name: remove_old_kernels
    type: command
    argv: [apt-get, -q, --yes, --purge, autoremove]
    env: { DEBIAN_FRONTEND: noninteractive }
    timeout: 10m
    retries: 3
    retry_delay: 10s
    fail_action: escalate
    reason: It fails while another apt runs, so it is tried again.

verification:
  - name: a_kernel_is_left
    type: file
    path: /boot/vmlinuz-*
    operation: stat
    expect: result.count > 0
    fail_action: escalate
  - name: boot_has_room
    type: file
    path: /boot/*
    operation: stat
    expect: result.used_percent < 90.0
    fail_action: escalate
    reason: If it is still full, something else fills it.

no_rollback_reason: A kernel that was removed can be installed again; the two newest and the running
  one stay.
