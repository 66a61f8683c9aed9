metadata:
  name: memory_slab_drop
  version: "2.0.0"
  summary: Drop the kernel's clean page, dentry and inode caches.
  description: >
    The kernel's caches squeeze the host: slab memory for dentries and inodes has grown to
    gigabytes after a backup or a find over millions of files, memory pressure and reclaim stalls
    rise, and available memory is low although no process holds it. Writes dirty pages back and
    lets the kernel drop clean page, dentry and inode caches.
  tags: [memory, cache, slab, pressure]
  impact: change
  idempotent: true
  services: []
  not_when:
    - a process leaks memory or was killed by the OOM killer
  signature:
    series:
      - { metric: system.memory_percent, direction: above }
      - { metric: system.memory_available_bytes, direction: below }
      - { metric: system.psi_memory_*, direction: above }
    logs:
      - "page allocation (failure|stall)"
      - "slab.*(unreclaim|large)"
  max_route: ask
  proof: linted
  scope: host
  max_duration: 5m
  references:
    - https://docs.kernel.org/admin-guide/sysctl/vm.html#drop-caches

diagnose:
  - name: slab_is_large
    type: command
    argv: [grep, -E, "^(SReclaimable|Slab):", /proc/meminfo]
    expect: "result.stdout.matches('SReclaimable: +[0-9]{7,} kB')"
  - name: memory_is_low
    type: metric_check
    series: system.memory_percent
    condition: value > 80.0

pre_execution_checks:
  - use: severity_warrants_action
  - name: memory_is_still_low
    type: metric_check
    series: system.memory_percent
    condition: value > 70.0
    max_age: 2m
    reason: Caches do no harm while memory is available.

steps:
  - name: write_dirty_pages
    type: command
    argv: [sync]
    timeout: 120s
    fail_action: escalate
    reason: Only clean pages can be dropped.
  - name: drop_caches
    type: command
    argv: [sysctl, -q, -w, vm.drop_caches=3]
    timeout: 60s
    fail_action: escalate

verification:
  - name: memory_is_available
    type: metric_check
    series: system.memory_percent
    condition: value < 90.0
    max_age: 1m
    retries: 10
    retry_delay: 6s
    fail_action: escalate
    reason: If memory is still low, a process holds it.

no_rollback_reason: The caches fill again by themselves, and no data is lost.
