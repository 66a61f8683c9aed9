metadata:
  name: memory_pressure_relief
  version: "2.0.0"
  summary: Set a soft memory limit on a low-priority unit until the next boot.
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
    description: The unit that may be slowed down. An operator must set it.
    default: ""
    pattern: "([A-Za-z0-9_.@:-]+\\.(service|scope|slice))?"
  memory_high:
    type: text
    description: The value for `MemoryHigh=`, above which the kernel reclaims its memory first.
    default: "20%"
    pattern: "[0-9]+(%|M|G)"

diagnose:
  - name: memory_is_nearly_full
    type: metric_check
    recheck: true
    series: system.memory_percent
    condition: value > 90.0
  - name: tasks_are_stalled
    type: metric_check
    series: system.psi_memory_some_avg10
    condition: value > 10.0

pre_execution_checks:
  - use: severity_warrants_action
  - name: unit_is_set
    type: condition
    condition: params.unit != ''
    fail_action: escalate
    reason: Set `unit` in `[playbooks.params.memory_pressure_relief]` to a batch job that may be slowed down.
  - name: memory_is_still_low
    type: metric_check
    series: system.memory_percent
    condition: value > 80.0
  - name: previous_limit
    type: command
    argv: [systemctl, show, --property=MemoryHigh, --value, "${params.unit}"]
    timeout: 10s

steps:
  - name: set_limit
    type: command
    argv: [systemctl, set-property, --runtime, "${params.unit}", "MemoryHigh=${params.memory_high}"]
    timeout: 20s

verification:
  - name: memory_is_available
    type: metric_check
    series: system.memory_percent
    condition: value < 90.0
    max_age: 1m
    retries: 20
    retry_delay: 5s

rollback:
  - name: restore_limit
    type: command
    argv: [systemctl, set-property, --runtime, "${params.unit}", "MemoryHigh=${checks.previous_limit.stdout}"]
    undoes: set_limit
    timeout: 20s
