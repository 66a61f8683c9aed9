metadata:
  name: old_kernels_remove
  version: "2.0.0"
  summary: Let apt remove the old kernels that it installed automatically.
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
  - { name: boot_is_affected, type: condition, condition: "incident.labels.mount == '/boot'" }
  - name: apt_would_remove_kernels
    type: command
    argv: [apt-get, --simulate, -q, --purge, autoremove]
    expect: result.stdout.matches('(?m)^(Remv|Purg) linux-image-[0-9]')
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - { name: running_kernel, type: command, argv: [uname, --kernel-release] }
  - name: plan
    type: command
    argv: [apt-get, --simulate, -q, --purge, autoremove]
    expect: result.stdout.matches('(?m)^(Remv|Purg) linux-image-[0-9]')
    timeout: 1m
    fail_action: escalate
    reason: apt keeps the kernels that it needs and those that were installed manually.
  - name: plan_removes_only_kernels
    type: condition
    condition: >-
      !checks.plan.stdout.matches('(?m)^(Inst|Conf) ')
      && checks.plan.stdout.captures('(?m)^(?:Remv|Purg) (\\S+)').all(name, name.startsWith('linux-'))
      && checks.plan.dropped_bytes == 0
    fail_action: escalate
    reason: An operator must decide about other packages.
  - name: plan_keeps_running_kernel
    type: condition
    condition: "!checks.plan.stdout.contains('-' + checks.running_kernel.stdout + ' ')"
    fail_action: escalate

steps:
  - name: remove_old_kernels
    type: command
    argv: [apt-get, -q, --yes, --purge, autoremove]
    env: { DEBIAN_FRONTEND: noninteractive }
    timeout: 10m
    retries: 3
    retry_delay: 10s
    reason: It fails while another apt holds the lock, so it is retried.

verification:
  - { name: a_kernel_remains, type: file, path: /boot/vmlinuz-*, expect: result.count > 0 }
  - { name: boot_has_room, type: file, path: /boot/*, expect: result.used_percent < 90.0 }

no_rollback_reason: Reinstalling the kernels would fill /boot again. The running one and the two newest are kept.
