summary: The file system of dpkg's database has enough space for a package operation.
parameters:
  below_percent: { type: number, default: 97, min: 1, max: 100, description: The usage that it must be below. }
steps:
  - name: package_disk_has_room
    type: file
    path: /var/lib/dpkg/*
    expect: result.used_percent < with.below_percent
    fail_action: escalate
    reason: On a full disk, the operation would be interrupted halfway.
