metadata:
  name: rabbitmq_memory_alarm_clear
  version: "2.0.0"
  summary: Clear RabbitMQ's memory alarm by collecting garbage, or else raising the watermark.
  description: >
    RabbitMQ blocks publishers because of its memory alarm: "memory resource limit alarm set on node", "Publishers
    will be blocked until this alarm clears", connections are blocked or blocking, memory is above
    vm_memory_high_watermark while the host has room. Collects garbage, and where that is not enough raises the
    watermark at run time within the host's free memory, so that messages flow again. The next start of the node uses
    the configured watermark.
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
    description: The share of the host's memory that the node may use until it restarts.
    from: service.rabbitmq_watermark
    default: 0.5
    min: 0.1
    max: 0.66
  memory_percent_at_most:
    type: number
    description: Escalate if the host's memory usage is higher.
    default: 85
    min: 10
    max: 95

diagnose:
  - name: memory_alarm_is_set
    type: command
    measures: true
    argv: [rabbitmq-diagnostics, -q, alarms]
    expect: result.stdout.contains('Memory alarm')
    timeout: 7s

pre_execution_checks:
  - use: severity_warrants_action
  - name: memory_alarm_is_still_set
    type: command
    argv: [rabbitmq-diagnostics, -q, alarms]
    expect: result.stdout.contains('Memory alarm')
  - name: host_has_free_memory
    type: metric_check
    series: system.memory_percent
    condition: value < params.memory_percent_at_most
    fail_action: escalate
    reason: If the host is short of memory, the alarm protects it.
  - { name: status, type: command, argv: [rabbitmqctl, -q, status, --formatter, json], fail_action: escalate }
  - name: total_memory
    type: command
    argv: [rabbitmqctl, -q, eval, "vm_memory_monitor:get_total_memory()."]
    fail_action: escalate
  - name: limit
    type: value
    values:
      current: checks.status.stdout.json().vm_memory_high_watermark_limit
      raised: int(double(checks.total_memory.stdout.trim()) * double(params.watermark))
    fail_action: escalate

steps:
  - { name: collect_garbage, type: command, argv: [rabbitmqctl, -q, force_gc], timeout: 60s, fail_action: warn }
  - { name: await_measurement, type: wait, duration: 3s, reason: The node measures its memory every few seconds. }
  - { name: alarms, type: command, argv: [rabbitmq-diagnostics, -q, alarms] }
  - name: raise_watermark
    type: command
    when: steps.alarms.stdout.contains('Memory alarm') && checks.limit.raised > checks.limit.current
    argv: [rabbitmqctl, -q, set_vm_memory_high_watermark, "${params.watermark}"]

verification:
  - name: memory_alarm_is_cleared
    type: command
    argv: [rabbitmq-diagnostics, -q, alarms]
    expect: "!result.stdout.contains('Memory alarm')"
    retries: 40
    retry_delay: 500ms
    hold: 2s
  - { name: broker_runs, type: command, argv: [rabbitmq-diagnostics, -q, check_running] }

rollback:
  - name: restore_watermark
    type: command
    undoes: raise_watermark
    argv: [rabbitmqctl, -q, set_vm_memory_high_watermark, absolute, "${checks.limit.current}"]
