metadata:
  name: kernel_pid_max_raise
  version: "1.1.0"
  description: >
    The host runs out of process ids: fork and clone fail everywhere with "Resource temporarily
    unavailable" or "Cannot allocate memory" though memory is free, "pid allocation failed", the
    number of processes and threads is close to kernel.pid_max or threads-max. Raises both until the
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
  max_duration: 2m
  references:
    - https://docs.kernel.org/admin-guide/sysctl/kernel.html#pid-max

parameters:
  pid_max:
    type: integer
    description: The new highest id; 64-bit kernels allow 4194304.
    default: 4194304
    min: 32768
    max: 4194304

diagnose:
  - name: ids_are_few
    type: command
    argv: [sysctl, -n, kernel.pid_max]
    expect: int(result.stdout) < params.pid_max
  - name: most_are_taken
    type: metric_check
    recheck: true
    series: process.threads
    condition: value > 20000.0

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
    condition: incident.severity in ['warning', 'critical']
  - name: limit_before
    type: command
    argv: [sysctl, -n, kernel.pid_max]
    expect: int(result.stdout) < params.pid_max
    timeout_seconds: 5
    fail_action: escalate

steps:
  - name: raise_the_limit
    type: command
    argv: [sysctl, -q, -w, "kernel.pid_max=${params.pid_max}"]
    timeout_seconds: 10

verification:
  - name: the_limit_is_higher
    type: command
    argv: [sysctl, -n, kernel.pid_max]
    expect: int(result.stdout) >= params.pid_max
    timeout_seconds: 5
    hold: 2s

rollback:
  - name: the_limit_as_it_was
    type: command
    argv: [sysctl, -q, -w, "kernel.pid_max=${checks.limit_before.stdout}"]
    undoes: raise_the_limit
    timeout_seconds: 10
