metadata:
  name: stale_fuse_mount_remount
  version: "2.0.0"
  summary: Detach a FUSE mount whose daemon has crashed and mount it again.
  description: >
    A FUSE mount is dead because its daemon crashed: "Transport endpoint is not connected" when
    files below it are opened, for sshfs, s3fs, gcsfuse, rclone, GlusterFS or CephFS clients. Detaches
    what is left of the mount, mounts it anew as fstab or its unit says and checks that it can be
    listed.
  tags: [fuse, mount, stale, sshfs, s3fs]
  impact: change
  idempotent: true
  services: [sshfs, s3fs, gcsfuse, rclone, glusterfs]
  not_when:
    - the credentials of the storage were refused
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: "node_filesystem_device_error*", direction: above }
    logs:
      - "transport endpoint is not connected"
  max_route: ask
  scope: host
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man8/mount.fuse3.8.html

parameters:
  mount:
    type: text
    description: The mount point.
    from: service.mount
    pattern: "/[A-Za-z0-9_.@/-]+"

diagnose:
  - name: is_disconnected
    type: command
    argv: [stat, "${params.mount}"]
    expect_exit: [0, 1]
    expect: result.exit == 1 && result.stderr.contains('not connected')
  - name: is_fuse_mount
    type: command
    argv: [findmnt, --noheadings, --output=FSTYPE, --mountpoint, "${params.mount}"]
    expect_exit: [0, 1]
    expect: result.stdout.startsWith('fuse')

pre_execution_checks:
  - use: severity_warrants_action
  - name: is_still_disconnected
    type: command
    argv: [stat, "${params.mount}"]
    expect_exit: [0, 1]
    expect: result.exit == 1 && result.stderr.contains('not connected')

steps:
  - name: detach
    type: command
    argv: [nsenter, --target, "1", --mount, --, umount, -l, "${params.mount}"]
    timeout: 30s
    fail_action: escalate
  - name: restart_unit
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: restart
    timeout: 1m
    fail_action: escalate
  - name: mount
    type: command
    when: "!has(service.unit)"
    argv: [nsenter, --target, "1", --mount, --, mount, "${params.mount}"]
    timeout: 1m
    fail_action: escalate

verification:
  - name: file_system_responds
    type: command
    argv: [nsenter, --target, "1", --mount, --, stat, --file-system, "${params.mount}"]
    timeout: 10s
    retries: 10
    hold: 2s
  - name: is_mounted
    type: command
    argv: [nsenter, --target, "1", --mount, --,
      findmnt, --noheadings, --output=FSTYPE, --mountpoint, "${params.mount}"]
    expect: result.stdout.startsWith('fuse')

no_rollback_reason: A detached mount cannot be reattached, and it was unusable.
