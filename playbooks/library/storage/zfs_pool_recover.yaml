metadata:
  name: zfs_pool_recover
  version: "1.0.0"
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
    description: The pool.
    from: service.pool
    pattern: "[A-Za-z][A-Za-z0-9_.:-]*"
  device:
    type: text
    description: The device that has come back, as zpool status names it.
    from: service.pool_device
    pattern: "[A-Za-z0-9_.:/-]+"

diagnose:
  - name: the_pool_is_not_online
    type: command
    argv: [zpool, list, -H, -o, health, "${params.pool}"]
    expect: "result.stdout in ['DEGRADED', 'SUSPENDED', 'FAULTED', 'UNAVAIL']"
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
    condition: "incident.severity in ['warning', 'critical']"
  - name: it_is_degraded_or_suspended
    type: command
    argv: [zpool, list, -H, -o, health, "${params.pool}"]
    expect: "result.stdout in ['DEGRADED', 'SUSPENDED']"
    fail_action: escalate
    reason: A pool that is FAULTED or UNAVAIL lacks more than one device.
  - name: no_file_is_damaged
    type: command
    argv: [zpool, status, -v, "${params.pool}"]
    expect: "!result.stdout.contains('Permanent errors')"
    fail_action: escalate

steps:
  - name: clear_the_errors
    type: command
    argv: [zpool, clear, "${params.pool}"]
    timeout: 1m
    fail_action: escalate
    reason: A suspended pool goes on only after that.
  - name: bring_the_device_online
    type: command
    argv: [zpool, online, "${params.pool}", "${params.device}"]
    timeout: 1m
    fail_action: escalate

verification:
  - name: it_is_online_or_resilvers
    type: command
    argv: [zpool, status, "${params.pool}"]
    expect: "result.stdout.contains('state: ONLINE') || result.stdout.contains('resilver in progress')"
    retries: 10
    retry_delay: 3s
    hold: 10s
  - name: no_file_is_damaged_afterwards
    type: command
    argv: [zpool, status, -v, "${params.pool}"]
    expect: "!result.stdout.contains('Permanent errors')"

no_rollback_reason: Counters that were cleared count again by themselves; a device can be taken offline by hand.
