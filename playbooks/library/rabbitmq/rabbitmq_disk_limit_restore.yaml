metadata:
  name: rabbitmq_disk_limit_restore
  version: "2.0.0"
  summary: Restore RabbitMQ's configured disk limit after a mistyped change at run time.
  description: >
    RabbitMQ blocks publishers because of its disk alarm though the disk has plenty of room: "Free disk space alarm on
    node", "disk resource limit alarm set on node", "Free disk space is insufficient". Somebody changed the limit at
    run time with set_disk_free_limit, and mistyped it. Sets the limit again that the configuration says, and that the
    next start of the node would take, so that messages flow.
  tags: [rabbitmq, disk, alarm, limit, blocked]
  impact: change
  idempotent: true
  services: [rabbitmq]
  not_when:
    - memory resource limit alarm
    - no space left on device
    - the disk is full
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: rabbitmq_alarms_free_disk_space_watermark, direction: above }
      - { metric: rabbitmq_node_disk_free_alarm, direction: above }
    logs:
      - "disk resource limit alarm set"
      - "free disk space alarm"
      - "free disk space is insufficient"
      - "disk free limit set to"
  max_route: execute
  scope: service
  max_duration: 5m
  proof: proven
  references:
    - https://www.rabbitmq.com/docs/disk-alarms
    - https://www.rabbitmq.com/docs/alarms

parameters:
  limits: { obsolete: true }

target:
  path: ${service.?data_dir.orValue('/var/lib/rabbitmq')}

diagnose:
  - name: limit_is_implausible
    type: condition
    measures: true
    weight: decisive
    condition: >-
      has(facts.rabbitmq) && facts.rabbitmq.disk_limit_bytes > facts.disk.free_bytes +
      (facts.disk.used_percent < 50.0 ? 0 : facts.disk.used_bytes)
    timeout: 7s

pre_execution_checks:
  - use: severity_warrants_action
  - name: status
    type: command
    argv: [rabbitmqctl, -q, status, --formatter, json]
    expect: >-
      result.stdout.json().disk_free_limit > facts.disk.free_bytes +
      (facts.disk.used_percent < 50.0 ? 0 : facts.disk.used_bytes)
    fail_action: escalate
    reason: If the disk is at least half full and larger than the limit, the limit may be deliberate.
  - name: setting
    type: command
    argv: [rabbitmqctl, -q, eval, "application:get_env(rabbit, disk_free_limit)."]
    fail_action: escalate
    reason: The response is like `{ok,50000000}`, `{ok,"50MB"}` or `{ok,{mem_relative,1.5}}`.
  - name: total_memory
    type: command
    argv: [rabbitmqctl, -q, eval, "vm_memory_monitor:get_total_memory()."]
    fail_action: escalate
  - name: limit
    type: value
    values:
      current: checks.status.stdout.json().disk_free_limit
      free: checks.status.stdout.json().disk_free
      units: >-
        {'': 1, 'MB': 1000000, 'GB': 1000000000, 'MiB': 1048576, 'GiB': 1073741824,
        'mem_relative': int(checks.total_memory.stdout.trim())}
      unit: checks.setting.stdout.replace('ok', '').capture('[A-Za-z_]+')
      configured: int(double(checks.setting.stdout.capture('[0-9.]+')) * double(result.units[result.unit]))
    expect: result.configured > 0 && result.free > 2 * result.configured && result.free < result.current
    fail_action: escalate
    reason: If the disk is also near the configured limit, the alarm protects the messages on it.

steps:
  - name: set_configured_limit
    type: command
    argv: [rabbitmqctl, -q, set_disk_free_limit, "${checks.limit.configured}"]

verification:
  - name: disk_alarm_is_cleared
    type: command
    argv: [rabbitmq-diagnostics, -q, alarms]
    expect: "!result.stdout.matches('(?i)disk (space )?alarm')"
    retries: 40
    retry_delay: 500ms
    hold: 2s
  - { name: broker_runs, type: command, argv: [rabbitmq-diagnostics, -q, check_running] }

rollback:
  - name: restore_limit
    type: command
    undoes: set_configured_limit
    argv: [rabbitmqctl, -q, set_disk_free_limit, "${checks.limit.current}"]
