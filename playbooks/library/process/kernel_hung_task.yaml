metadata:
  name: kernel_hung_task
  version: "2.0.0"
  summary: Escalate processes that hang in the kernel to an operator.
  description: >
    The kernel reports hung tasks: "INFO: task jbd2/sda1:231 blocked for more than 120 seconds",
    processes sit in uninterruptible sleep, state D, and can't be killed, load average is high while
    the CPU idles. Storage, NFS or a driver does not answer. Signals can't help and a restart of the
    service would hang as well; a person looks at the device or the mount behind it.
  tags: [kernel, hung, uninterruptible, storage]
  impact: change
  idempotent: true
  services: []
  signature:
    series:
      - { metric: system.processes_blocked, direction: above }
      - { metric: process.count, direction: above }
      - { metric: node_procs_blocked, direction: above }
      - { metric: "system.psi_io_*", direction: above }
    logs:
      - "blocked for more than [0-9]+ seconds"
      - "hung_task_timeout_secs"
      - "uninterruptible sleep|STATE = D"
  max_route: escalate
  proof: linted

diagnose:
  - name: processes_are_uninterruptible
    type: process
    match: { cmdline: ".", state: D, min_age: 5s, limit: 1000 }
    expect: result.count > 0
