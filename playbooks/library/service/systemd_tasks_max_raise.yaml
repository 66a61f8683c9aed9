metadata:
  name: systemd_tasks_max_raise
  version: "1.0.2"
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
  max_duration: 3m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.resource-control.html#TasksMax=N

parameters:
  tasks_max:
    type: integer
    description: The new limit.
    default: 16384
    min: 64
    max: 262144

diagnose:
  - name: the_kernel_rejected_a_fork
    type: command
    argv: [journalctl, --dmesg, --since=-30min, --lines=200, --reverse, --output=cat, --quiet, --no-pager]
    expect: result.stdout.contains('fork rejected by pids controller')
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
    condition: incident.severity in ['warning', 'critical']
  - name: it_has_a_unit
    type: condition
    condition: has(service.unit)
    fail_action: escalate
  - name: limit_before
    type: command
    argv: [systemctl, show, --property=TasksMax, --value, "${service.unit}"]
    expect: result.stdout.matches('^[0-9]+$') && int(result.stdout) < params.tasks_max
    timeout_seconds: 10
    fail_action: escalate
    reason: Without a limit something else keeps it from forking; one that is as high is not lowered.

steps:
  - name: raise_the_limit
    type: command
    argv: [systemctl, set-property, --runtime, "${service.unit}", "TasksMax=${params.tasks_max}"]
    timeout_seconds: 30

verification:
  - name: the_limit_is_higher
    type: command
    argv: [systemctl, show, --property=TasksMax, --value, "${service.unit}"]
    expect: result.stdout == string(params.tasks_max)
    timeout_seconds: 10
    hold: 2s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms

rollback:
  - name: the_limit_as_it_was
    type: command
    argv: [systemctl, set-property, --runtime, "${service.unit}", "TasksMax=${checks.limit_before.stdout}"]
    undoes: raise_the_limit
    timeout_seconds: 30
