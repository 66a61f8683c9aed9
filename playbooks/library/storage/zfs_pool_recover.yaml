metadata:
  name: zfs_pool_recover
  version: "2.0.0"
  summary: Clear a ZFS pool's errors and bring a device back online.
  description: >
    A ZFS pool is DEGRADED or SUSPENDED after a device was away for a while: zpool status shows a
    vdev OFFLINE, UNAVAIL, REMOVED or with read and write errors, "One or more devices are faulted in
    response to IO failures". Once a person agrees, brings the device online, clears the error
    counters and checks that the pool resilvers without new errors.
  tags: [zfs, zpool, degraded, suspended, resilver]
  impact: change
  idempotent: true
  services: [zfs]
  not_when:
    - permanent errors have been detected in files
    - the pool is full
  signature:
    series:
      - { metric: "node_zfs_zpool_state*", direction: above }
      - { metric: "zfs_pool_health*", direction: above }
      - { metric: check.state, direction: above }
    logs:
      - "pool .* (is|has become) (degraded|suspended|faulted|unavail)"
      - "zed.*(statechange|io_failure|vdev)"
      - "has encountered an uncorrectable I/O failure and has been suspended"
  max_route: ask
  scope: host
  max_duration: 1h
  references:
    - https://openzfs.github.io/openzfs-docs/man/master/8/zpool-online.8.html
    - https://openzfs.github.io/openzfs-docs/man/master/8/zpool-clear.8.html

parameters:
  pool:
    type: text
    description: The name of the pool.
    from: service.pool
    pattern: "[A-Za-z][A-Za-z0-9_.:-]*"
  device:
    type: text
    description: The device that is available again, as `zpool status` names it.
    from: service.pool_device
    pattern: "[A-Za-z0-9_.:/-]+"

diagnose:
  - name: pool_is_not_online
    type: command
    argv: [zpool, list, -H, -o, health, "${params.pool}"]
    expect: "result.stdout in ['DEGRADED', 'SUSPENDED', 'FAULTED', 'UNAVAIL']"
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: pool_is_degraded_or_suspended
    type: command
    argv: [zpool, list, -H, -o, health, "${params.pool}"]
    expect: "result.stdout in ['DEGRADED', 'SUSPENDED']"
    fail_action: escalate
    reason: A pool that is FAULTED or UNAVAIL has too few devices to recover this way.
  - name: no_file_is_damaged
    type: command
    argv: [zpool, status, -v, "${params.pool}"]
    expect: "!result.stdout.contains('Permanent errors')"
    fail_action: escalate

steps:
  - name: clear_errors
    type: command
    argv: [zpool, clear, "${params.pool}"]
    timeout: 1m
    fail_action: escalate
    reason: A suspended pool resumes only after this.
  - name: bring_device_online
    type: command
    argv: [zpool, online, "${params.pool}", "${params.device}"]
    timeout: 1m
    fail_action: escalate

verification:
  - name: is_online_or_resilvering
    type: command
    argv: [zpool, status, "${params.pool}"]
    expect: "result.stdout.contains('state: ONLINE') || result.stdout.contains('resilver in progress')"
    retries: 10
    retry_delay: 3s
    hold: 10s
  - name: still_no_file_is_damaged
    type: command
    argv: [zpool, status, -v, "${params.pool}"]
    expect: "!result.stdout.contains('Permanent errors')"

no_rollback_reason: Error counters cannot be restored, and taking the device offline would degrade the pool again.
