summary: The host and the target's unit have enough free memory for the process that Redis forks to save.
parameters:
  bytes: { type: integer, description: The memory that Redis uses. A save can need as much again. }
steps:
  - name: host_has_memory
    type: inspect
    source: lines
    path: /proc/meminfo
    pattern: '^MemAvailable:\s*([0-9]+) kB'
    select: int(item.groups[0]) * 1024
    expect: result.items[0] > with.bytes
    fail_action: escalate
  - name: unit_has_memory
    type: condition
    condition: "!has(facts.unit.memory_max_bytes) || facts.unit.memory_max_bytes > facts.process.rss_bytes + with.bytes"
    fail_action: escalate
  - name: slice_has_memory
    type: command
    argv: [systemctl, show, --property=MemoryAvailable, --value, --, "${facts.unit.name}"]
    expect: "!result.stdout.matches('^[0-9]+$') || double(result.stdout) > double(with.bytes)"
    fail_action: escalate
    reason: Since systemd 249, this includes `MemoryHigh=` and the limits of the unit's slices.
