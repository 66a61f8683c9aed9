summary: Check that a service's memory use is not explained by a job, its clients or a passing peak.
parameters:
  unit: { type: text, description: The unit. }
  most_sockets: { type: integer, description: The most sockets that its main process may have open. }
steps:
  - name: properties
    type: command
    argv: [systemctl, show, "--property=Type,ActiveState,Transient,RefuseManualStop,Restart", --, "${with.unit}"]
    expect: >-
      ['ActiveState=active', 'Transient=no', 'RefuseManualStop=no'].all(p, p in result.stdout.lines())
      && !result.stdout.contains('Type=oneshot')
    fail_action: escalate
    reason: A job would lose its work, and frees its memory when it ends.
  - { name: main, type: systemd_unit, unit: "${with.unit}", expect: result.main_pid > 0, fail_action: escalate }
  - name: listeners
    type: command
    argv: [ss, --no-header, --listening, --numeric, --processes]
    expect: >-
      result.stdout.contains('pid=' + string(checks.main.main_pid) + ',')
      || checks.properties.stdout.contains('Restart=always')
    fail_action: escalate
    reason: A process that does not listen may be a job, unless systemd always restarts it.
  - name: has_few_clients
    type: command
    argv: [find, "/proc/${checks.main.main_pid}/fd", -lname, "socket:*", -printf, "."]
    expect_exit: [0, 1]
    expect: size(result.stdout) <= with.most_sockets
    fail_action: escalate
    reason: It would need the memory again as soon as its clients reconnect.
  - name: memory_before
    type: inspect
    source: lines
    path: /proc/${checks.main.main_pid}/status
    pattern: "^Vm(RSS|Swap):"
    select: int(item.text.words()[1])
    expect: result.count > 0
  - name: is_not_computing
    type: process
    when: "!checks.listeners.stdout.contains('pid=' + string(checks.main.main_pid) + ',')"
    match: { pid: "${checks.main.main_pid}", min_cpu_percent: 40 }
    expect: result.count == 0
    retries: 10
    retry_delay: 500ms
    fail_action: escalate
  - { name: watch, type: wait, duration: 1500ms }
  - name: memory_is_not_shrinking
    type: inspect
    source: lines
    path: /proc/${checks.main.main_pid}/status
    pattern: "^Vm(RSS|Swap):"
    select: int(item.text.words()[1])
    expect: sum(result.items) * 100 >= sum(checks.memory_before.items) * 99
    fail_action: escalate
    reason: A passing peak needs no restart.
