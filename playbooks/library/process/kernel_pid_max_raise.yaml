metadata:
  name: kernel_pid_max_raise
  version: "2.0.0"
  summary: Raise the highest process ID until the next boot.
  description: >
    The host runs out of process ids: fork and clone fail everywhere with "Resource temporarily
    unavailable" or "Cannot allocate memory" though memory is free, "pid allocation failed", the
    number of processes and threads is close to kernel.pid_max or threads-max. Raises kernel.pid_max until the
    next boot.
  tags: [kernel, pid, threads, limit]
  impact: change
  idempotent: true
  services: []
  not_when:
    - one program forks without end
    - the limit of a unit or of a user
  signature:
    series:
      - { metric: process.threads, direction: above }
      - { metric: process.total, direction: above }
      - { metric: node_processes_threads, direction: above }
      - { metric: node_processes_pids, direction: above }
    logs:
      - "pid (allocation|space|table).*(failed|full|exhausted)"
      - "pid_max|threads-max"
  max_route: ask
  proof: linted
  scope: host
  max_duration: 4m
  references:
    - https://docs.kernel.org/admin-guide/sysctl/kernel.html#pid-max

parameters:
  pid_max:
    type: integer
    description: The new highest ID. 64-bit kernels allow 4194304.
    default: 4194304
    min: 32768
    max: 4194304

diagnose:
  - { use: sysctl_is_below, name: limit_is_low, with: { key: kernel.pid_max, value: "${params.pid_max}" } }
  - { name: many_ids_are_used, type: metric_check, recheck: true, series: process.threads, condition: value > 20000.0 }

pre_execution_checks:
  - use: severity_warrants_action
  - { use: sysctl_is_below, with: { key: kernel.pid_max, value: "${params.pid_max}" } }

steps:
  - { use: raise_sysctl, with: { key: kernel.pid_max, value: "${params.pid_max}" } }

verification:
  # The items are the number of threads and its two limits.
  - name: ids_are_available
    type: inspect
    source: lines
    path: [/proc/loadavg, /proc/sys/kernel/pid_max, /proc/sys/kernel/threads-max]
    select: int(item.text.capture('(?:^|/)([0-9]+)(?:\\s|$)'))
    expect: result.count == 3 && result.items[0] * 10 < min([result.items[1], result.items[2]]) * 8
    hold: 10s
    reason: kernel.threads-max may be the lower limit, or the number of threads keeps growing.
  - use: health_check_recovers
  - use: check_passes
