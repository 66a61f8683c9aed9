metadata:
  name: nfs_mount_recover
  version: "2.0.0"
  summary: Detach a stale NFS mount and mount it again.
  description: >
    An NFS mount is gone or hangs although its server is there again: "nfs: server not responding,
    still trying", "Stale file handle" (ESTALE), the file system does not answer, processes wait in
    state D. Checks that the server answers, detaches the dead mount lazily, mounts it anew as fstab
    says and proves that it can be listed.
  tags: [nfs, mount, stale, network]
  impact: change
  idempotent: true
  services: [nfs]
  not_when:
    - the NFS server itself is down
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: system.processes_disk_sleep, direction: above }
      - { metric: "node_filesystem_device_error*", direction: above }
      - { metric: "node_nfs_rpc_retransmissions*", direction: above }
    events:
      - { kind: filesystem_unresponsive }
    logs:
      - "nfs: server .* not responding"
      - "stale (nfs )?file handle"
      - "mount\\.nfs4?: .*(timed out|refused|no route)"
  proof: proven
  max_route: ask
  scope: host
  max_duration: 10m
  references:
    - https://man7.org/linux/man-pages/man5/nfs.5.html
    - https://man7.org/linux/man-pages/man8/umount.8.html

parameters:
  mount:
    type: text
    description: The mount point.
    from: >-
      has(service.mount) ? service.mount : incident.events.filter(e, e.kind == 'filesystem_unresponsive')[0].origin
    pattern: "/[A-Za-z0-9_.@/-]+"
  server:
    type: text
    description: The NFS server. By default, the one that fstab names.
    from: service.nfs_server
    default: ""
    pattern: "[A-Za-z0-9_.:-]*"

diagnose:
  - name: server_responds
    type: command
    when: params.server != ''
    argv: [rpcinfo, -T, tcp, "${params.server}", nfs, "4"]
    expect_exit: [0, 1]
    expect: result.exit == 0
    timeout: 3500ms
  - name: is_nfs_mount
    type: command
    argv: [findmnt, --fstab, --noheadings, "--types=nfs,nfs4", --output=TARGET, --mountpoint, "${params.mount}"]
    expect_exit: [0, 1]
    expect: result.stdout != ''
  # The client caches listings and attributes, but always asks the server for the free space.
  - name: mount_fails
    type: command
    measures: true
    argv: [timeout, --foreground, --signal=KILL, "2", stat, --file-system, --format=%T, "${params.mount}"]
    expect_exit: [0, 1, 137]
    expect: result.stdout != 'nfs'
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: is_in_fstab
    type: command
    argv: [findmnt, --fstab, --noheadings, "--types=nfs,nfs4", --output=SOURCE, --mountpoint, "${params.mount}"]
    expect: result.stdout != ''
    fail_action: escalate
  - name: server_still_responds
    type: command
    argv: [rpcinfo, -T, tcp, --,
      "${params.server != '' ? params.server : checks.is_in_fstab.stdout.split(':/')[0]}", nfs, "4"]
    timeout: 15s
    retries: 3
    retry_delay: 5s
    fail_action: escalate
    reason: A new mount would also hang while the server is down. The test needs the server's rpcbind.
  - name: mount_still_fails
    type: command
    argv: [timeout, --foreground, --signal=KILL, "10", stat, --file-system, --format=%T, "${params.mount}"]
    expect_exit: [0, 1, 137]
    expect: result.stdout != 'nfs'
    reason: A mount that only waited for its server recovers by itself.

steps:
  - name: detach
    type: command
    argv: [nsenter, --target, "1", --mount, --, umount, -f, -l, "${params.mount}"]
    expect_exit: [0, 32]
    timeout: 1m
    reason: Files that are already open keep failing. Files opened later use the new mount.
  - name: mount
    type: command
    argv: [nsenter, --target, "1", --mount, --, mount, "${params.mount}"]
    timeout: 2m
    retries: 2
    retry_delay: 10s
    fail_action: escalate

verification:
  - name: file_system_responds
    type: command
    argv: [nsenter, --target, "1", --mount, --, stat, --file-system, --format=%T, "${params.mount}"]
    expect: result.stdout == 'nfs'
    timeout: 10s
    retries: 3
    hold: 2s
  - name: can_be_listed
    type: command
    argv: [nsenter, --target, "1", --mount, --, find, "${params.mount}", -mindepth, "1", -maxdepth, "1", -quit]
    timeout: 10s
  - name: service_responds
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    retries: 10

no_rollback_reason: A detached mount cannot be reattached. The new mount replaces it.
