metadata:
  name: rabbitmq_memory_alarm_clear
  version: "1.0.2"
  description: >
    RabbitMQ blocks publishers because of its memory alarm: "memory resource limit alarm set on
    node", "Publishers will be blocked until this alarm clears", connections are blocked or
    blocking, memory is above vm_memory_high_watermark while the host has room. Collects
    garbage, and where that is not enough raises the watermark at run time within the host's
    free memory, so that messages flow again. The next start of the node uses the configured
    watermark.
  tags: [rabbitmq, memory, alarm, watermark, blocked]
  impact: change
  idempotent: true
  services: [rabbitmq]
  not_when:
    - free disk space alarm
    - disk resource limit alarm
    - out of memory killed
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: "rabbitmq_alarms_memory_used_watermark", direction: above }
      - { metric: rabbitmq_node_mem_alarm, direction: above }
      - { metric: rabbitmq_process_resident_memory_bytes, direction: above }
    logs:
      - "memory resource limit alarm set"
      - "publishers will be blocked until this alarm clears"
      - "memory alarm on node"
      - "rabbitmq.*memory (high )?watermark"
  max_route: execute
  scope: service
  max_duration: 5m
  proof: proven
  references:
    - https://www.rabbitmq.com/docs/memory
    - https://www.rabbitmq.com/docs/alarms

parameters:
  watermark:
    type: number
    description: The share of the host's memory up to which the node may go, for the time being.
    from: service.rabbitmq_watermark
    default: 0.5
    min: 0.1
    max: 0.66
  memory_percent_at_most:
    type: number
    description: Above this share of used memory on the host nothing is raised.
    default: 85
    min: 10
    max: 95

diagnose:
  - name: its_memory_alarm_is_set
    measures: true
    type: command
    argv: [rabbitmq-diagnostics, -q, alarms]
    expect: result.stdout.contains('Memory alarm')
    timeout: 7s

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
    condition: "incident.severity in ['warning', 'critical']"
  - name: its_memory_alarm_is_set_now
    type: command
    argv: [rabbitmq-diagnostics, -q, alarms]
    expect: result.stdout.contains('Memory alarm')
    timeout_seconds: 30
    reason: Without the alarm nobody is blocked.
  - name: the_host_has_room
    type: metric_check
    series: system.memory_percent
    condition: value < params.memory_percent_at_most
    max_age: 2m
    fail_action: escalate
    reason: Where the host itself is short of memory, the alarm protects it.

steps:
  - name: collect_garbage
    type: command
    argv: [rabbitmqctl, -q, force_gc]
    timeout_seconds: 60
    fail_action: warn
  - name: let_it_notice
    type: wait
    duration: 3s
    reason: The node measures its memory every few seconds.
  - name: look_again
    type: command
    argv: [rabbitmq-diagnostics, -q, alarms]
    timeout_seconds: 30
  - name: raise_the_watermark
    type: command
    when: steps.look_again.stdout.contains('Memory alarm')
    argv: [rabbitmqctl, -q, set_vm_memory_high_watermark, "${params.watermark}"]
    timeout_seconds: 30
    fail_action: escalate

verification:
  - name: no_memory_alarm_is_left
    type: command
    argv: [rabbitmq-diagnostics, -q, alarms]
    expect: "!result.stdout.contains('Memory alarm')"
    timeout_seconds: 30
    retries: 40
    retry_delay: 500ms
    hold: 2s
  - name: it_runs
    type: command
    argv: [rabbitmq-diagnostics, -q, check_running]
    timeout_seconds: 30

no_rollback_reason: The former watermark would block publishers again; the next start of the node sets
  the configured one.
