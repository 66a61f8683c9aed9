metadata:
  name: stale_fuse_mount_remount
  version: "1.0.0"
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
    description: Where it is mounted.
    from: service.mount
    pattern: "/[A-Za-z0-9_.@/-]+"

diagnose:
  - name: it_is_not_connected
    type: command
    argv: [stat, "${params.mount}"]
    expect_exit: [0, 1]
    expect: result.exit == 1 && result.stderr.contains('not connected')
  - name: it_is_a_fuse_mount
    type: command
    argv: [findmnt, --noheadings, --output=FSTYPE, --mountpoint, "${params.mount}"]
    expect_exit: [0, 1]
    expect: result.stdout.startsWith('fuse')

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
    condition: "incident.severity in ['warning', 'critical']"
  - name: it_is_dead
    type: command
    argv: [stat, "${params.mount}"]
    expect_exit: [0, 1]
    expect: result.exit == 1 && result.stderr.contains('not connected')
    reason: A mount that answers is left alone.

steps:
  - name: detach_it
    type: command
    argv: [nsenter, --target, "1", --mount, --, umount, -l, "${params.mount}"]
    timeout: 30s
    fail_action: escalate
  - name: restart_its_unit
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: restart
    timeout: 1m
    fail_action: escalate
  - name: mount_it
    type: command
    when: "!has(service.unit)"
    argv: [nsenter, --target, "1", --mount, --, mount, "${params.mount}"]
    timeout: 1m
    fail_action: escalate

verification:
  - name: it_answers
    type: command
    argv: [nsenter, --target, "1", --mount, --, stat, --file-system, "${params.mount}"]
    timeout: 10s
    retries: 10
    hold: 2s
  - name: it_is_mounted
    type: command
    argv: [nsenter, --target, "1", --mount, --, findmnt, --noheadings, --output=FSTYPE, --mountpoint, "${params.mount}"]
    expect: result.stdout.startsWith('fuse')

no_rollback_reason: The mount that was detached was dead; there is nothing to go back to.
