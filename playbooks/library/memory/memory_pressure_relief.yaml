metadata:
  name: memory_pressure_relief
  version: "1.1.0"
  description: >
    The host is under memory pressure: tasks stall on memory, psi memory some and full rise, reclaim
    and refaults slow every service, available memory is nearly gone, and one unit that may wait, a
    batch job, a backup, an indexer, holds most of it. Caps that unit softly with MemoryHigh, so that
    the kernel takes from it first, and leaves it running.
  tags: [memory, pressure, psi, cgroup]
  impact: change
  idempotent: true
  services: []
  not_when:
    - a process was killed by the OOM killer
    - the service itself holds the memory
  signature:
    series:
      - { metric: "system.psi_memory_*", direction: above }
      - { metric: system.memory_percent, direction: above }
      - { metric: system.memory_available_bytes, direction: below }
      - { metric: node_memory_MemAvailable_bytes, direction: below }
      - { metric: node_pressure_memory_*, direction: above }
    logs:
      - "memory pressure"
      - "page allocation stall"
  max_route: ask
  proof: linted
  scope: host
  max_duration: 5m
  references:
    - https://docs.kernel.org/accounting/psi.html
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.resource-control.html#MemoryHigh=bytes

parameters:
  unit:
    type: text
    description: The unit that may wait. There is no safe guess.
    default: ""
    pattern: "([A-Za-z0-9_.@:-]+\\.(service|scope|slice))?"
  memory_high:
    type: text
    description: What it may hold before the kernel takes from it.
    default: "20%"
    pattern: "[0-9]+(%|M|G)"

diagnose:
  - name: memory_is_nearly_gone
    type: metric_check
    recheck: true
    series: system.memory_percent
    condition: value > 90.0
  - name: tasks_stall
    type: metric_check
    series: system.psi_memory_some_avg10
    condition: value > 10.0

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
  - name: somebody_may_wait
    type: condition
    condition: params.unit != ''
    fail_action: escalate
    reason: Set `[playbooks.params.memory_pressure_relief] unit` to a batch job that may wait.
  - name: memory_is_short
    type: metric_check
    series: system.memory_percent
    condition: value > 80.0
  - name: cap_before
    type: command
    argv: [systemctl, show, --property=MemoryHigh, --value, "${params.unit}"]
    timeout_seconds: 10

steps:
  - name: cap_it_softly
    type: command
    argv: [systemctl, set-property, --runtime, "${params.unit}", "MemoryHigh=${params.memory_high}"]
    timeout_seconds: 20

verification:
  - name: memory_is_available
    type: metric_check
    series: system.memory_percent
    condition: value < 90.0
    max_age: 1m
    retries: 20
    retry_delay: 5s

rollback:
  - name: as_it_was
    type: command
    argv: [systemctl, set-property, --runtime, "${params.unit}", "MemoryHigh=${checks.cap_before.stdout}"]
    undoes: cap_it_softly
    timeout_seconds: 20
