metadata:
  name: disk_readonly_remount
  version: "2.0.0"
  summary: Remount a file system as writable if it became read-only without an error.
  description: >
    A file system that was writable has become read-only although neither the kernel nor the device
    reports an error: a remount by mistake, a storage path that was away for a moment, writes fail
    with "Read-only file system". Mounts it writable again if fstab wants it so and no I/O error was
    logged, and proves it with a write. After file system errors a person has to check it first.
  tags: [disk, mount, read-only, remount]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - medium errors or buffer I/O errors are logged
    - fsck has to be run by hand
  signature:
    series:
      - { metric: "node_filesystem_readonly*", direction: above }
      - { metric: check.state, direction: above }
    events:
      - { kind: filesystem_read_only }
    logs:
      - "read-only file system"
  max_route: execute
  scope: host
  max_duration: 3m
  references:
    - https://man7.org/linux/man-pages/man8/mount.8.html
    - https://man7.org/linux/man-pages/man5/fstab.5.html

parameters:
  mount:
    type: text
    description: The mount point.
    from: incident.events.filter(e, e.kind == 'filesystem_read_only')[0].origin
    pattern: "/[A-Za-z0-9_.@/-]+"

diagnose:
  - { name: is_read_only, type: mount, path: "${params.mount}", expect: result.read_only, measures: true }
  - name: fstab_says_writable
    type: command
    argv: [findmnt, --fstab, --noheadings, --output=OPTIONS, --target, "${params.mount}"]
    expect_exit: [0, 1]
    expect: result.stdout != '' && !result.stdout.matches('(^|,)ro(,|$)')
  - name: kernel_reports_no_error
    type: command
    argv: [dmesg, --kernel, "--level=emerg,alert,crit,err"]
    expect: >-
      !result.stdout.matches('(?i)i/o error|medium error|(ext4-fs|xfs|btrfs).*(error|abort|shutdown)|'
      + 'remounting filesystem read-only')
    weight: weak

pre_execution_checks:
  - use: severity_warrants_action
  - { name: is_still_read_only, type: mount, path: "${params.mount}", expect: result.read_only }
  - name: fstab_still_says_writable
    type: command
    argv: [findmnt, --fstab, --noheadings, --output=OPTIONS, --target, "${params.mount}"]
    expect: result.stdout != '' && !result.stdout.matches('(^|,)ro(,|$)')
    fail_action: escalate
  - name: no_copy_or_repair_is_running
    type: process
    match:
      cmdline: >-
        (?x) ^(\S*python\S*\s)? (\S*/)? ( cp | mv | rsync | rclone | scp | tar | bsdtar | cpio | dd | ddrescue
        | dump | xfsdump | restic | borg | fsck\S* | e2fsck | xfs_repair ) (\s|$)
    expect: result.count == 0
    fail_action: escalate
    reason: An operator may have made it read-only to get a consistent copy.
  - name: kernel_still_reports_no_error
    type: command
    argv: [dmesg, --kernel, "--level=emerg,alert,crit,err"]
    expect_exit: [0, 1]
    expect: >-
      !result.stdout.matches('(?i)i/o error|medium error|(ext4-fs|xfs|btrfs).*(error|abort|shutdown)|'
      + 'remounting filesystem read-only')
    fail_action: escalate
    reason: After an error it needs fsck. If the log is unreadable, mount itself refuses an aborted journal.
  - use: no_terminal_is_active

steps:
  - { name: remount, type: mount, operation: remount_rw, path: "${params.mount}" }

verification:
  - name: stays_writable
    type: mount
    path: ${params.mount}
    expect: result.mounted && !result.read_only
    hold: 2s
  # The node's own mount namespace may be read-only.
  - name: create_test_file
    type: command
    argv: [nsenter, --target, "1", --mount, --, mktemp, "${params.mount}/.hale-write-probe.XXXXXXXX"]
  - name: remove_test_file
    type: command
    argv: [nsenter, --target, "1", --mount, --, rm, -f, --, "${steps.create_test_file.stdout}"]
  - name: service_responds
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    retries: 5
