metadata:
  name: systemd_tasks_max_raise
  version: "2.0.0"
  summary: Raise a unit's TasksMax until the next boot.
  description: >
    A unit has reached its limit of tasks: "cgroup: fork rejected by pids controller in
    /system.slice/shop.service", "fork: Resource temporarily unavailable", "can't start new thread"
    although the host has room, TasksCurrent equals TasksMax. Raises TasksMax of the unit until the
    next boot, so that it can fork again while its owners decide.
  tags: [systemd, cgroup, pids, tasks, limit]
  impact: change
  idempotent: true
  services: []
  not_when:
    - threads or children leak without end
  signature:
    series:
      - { metric: "system.pids_*", direction: above }
      - { metric: process.threads, direction: above }
      - { metric: container_threads, direction: above }
      - { metric: health.up, direction: below }
    logs:
      - "fork rejected by pids controller"
      - "resource temporarily unavailable"
      - "can't start new thread|unable to create.*thread"
  max_route: ask
  proof: linted
  scope: service
  max_duration: 4m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.resource-control.html#TasksMax=N

parameters:
  tasks_max: { type: integer, default: 16384, min: 64, max: 262144, description: The new limit. }

diagnose:
  - name: kernel_rejected_fork
    type: journal
    kernel: true
    since: 30m
    pattern: fork rejected by pids controller
    expect: result.count > 0
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - { name: has_unit, type: condition, condition: has(service.unit), fail_action: escalate }
  - name: limit
    type: command
    argv: [systemctl, show, --property=TasksMax, --value, --, "${service.unit}"]
    expect: result.stdout.matches('^[0-9]+$') && int(result.stdout) < params.tasks_max
    fail_action: escalate
    reason: The unit has no limit, or one that is already this high.

steps:
  - name: raise_limit
    type: command
    argv: [systemctl, set-property, --runtime, --, "${service.unit}", "TasksMax=${params.tasks_max}"]

verification:
  - name: unit_has_free_tasks
    type: command
    argv: [systemctl, show, "--property=TasksCurrent,TasksMax", --, "${service.unit}"]
    expect: int(result.stdout.capture('TasksCurrent=([0-9]+)')) * 10 < int(result.stdout.capture('TasksMax=([0-9]+)')) * 9
    hold: 10s
    reason: A leak reaches the new limit too.
  - use: service_is_healthy
  - use: check_passes

rollback:
  - name: restore_limit
    type: command
    undoes: raise_limit
    argv: [systemctl, set-property, --runtime, --, "${service.unit}", "TasksMax=${checks.limit.stdout}"]
