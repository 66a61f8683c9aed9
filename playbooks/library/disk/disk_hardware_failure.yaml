metadata:
  name: disk_hardware_failure
  version: "2.0.0"
  summary: Escalate a failing disk to an operator.
  description: >
    A disk is failing: the kernel reports I/O errors, medium errors, bad sectors, ata or nvme
    resets, a file system was remounted read-only after EXT4-fs or XFS errors, or SMART predicts a
    failure. Nothing can be repaired from software; a person has to replace the device and restore.
  tags: [disk, hardware, io, smart]
  impact: change
  idempotent: true
  services: []
  signature:
    series:
      - { metric: system.disk_await_seconds, direction: above }
      - { metric: system.disk_busy_percent, direction: above }
      - { metric: system.psi_io_*, direction: above }
      - { metric: "smartctl_device_smart_status", direction: below }
      - { metric: "node_filesystem_device_error", direction: above }
    logs:
      - "I/O error, dev"
      - "(medium|uncorrectable|buffer i/o) error"
      - "remounting filesystem read-only"
      - "(EXT4-fs|XFS).*error"
  max_route: escalate

diagnose:
  - name: kernel_reports_disk_errors
    type: command
    argv: [dmesg, --kernel, "--level=emerg,alert,crit,err"]
    expect: >-
      result.stdout.matches('(?i)i/o error|medium error|unrecovered read|critical target error|nvme.*(reset|timeout)|'
      + 'ata[0-9.]+: .*(failed|error)|(ext4-fs|xfs).*error|remounting filesystem read-only')
