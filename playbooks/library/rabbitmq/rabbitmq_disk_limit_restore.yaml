metadata:
  name: rabbitmq_disk_limit_restore
  version: "1.0.1"
  description: >
    RabbitMQ blocks publishers because of its disk alarm though the disk has plenty of room: "Free disk space alarm on
    node", "disk resource limit alarm set on node", "Free disk space is insufficient". Somebody changed the limit at run
    time with set_disk_free_limit, and mistyped it. Sets the limit again that the configuration says, and that the next
    start of the node would take, so that messages flow.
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
  # {there is less room than the limit in use, there is twice as much as the configured one, the configured one, the one in use}
  limits:
    type: text
    description: An expression that compares the limit in use and the configured one with the room that there is, and changes nothing.
    default: >-
      {ok, C} = application:get_env(rabbit, disk_free_limit), N = case C of {mem_relative, R} ->
      trunc(R * vm_memory_monitor:get_total_memory()); _ -> {ok, B} = rabbit_resource_monitor_misc:parse_information_unit(C), B end,
      F = rabbit_disk_monitor:get_disk_free(), L = rabbit_disk_monitor:get_disk_free_limit(), {F < L, F > 2 * N, N, L}.

diagnose:
  - name: only_the_limit_in_use_is_too_high
    type: command
    argv: [rabbitmqctl, -q, eval, "${params.limits}"]
    expect: result.stdout.startsWith('{true,true,')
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
    condition: incident.severity in ['warning', 'critical']
  - name: the_configured_limit_would_do
    type: command
    argv: [rabbitmqctl, -q, eval, "${params.limits}"]
    expect: result.stdout.trim().matches('^[{]true,true,[0-9]+,[0-9]+[}]$')
    timeout_seconds: 30
    fail_action: escalate
    reason: Where the disk is short of room by the configured limit too, the alarm protects what is on it.
  - name: configured_limit
    type: command
    argv: [awk, "-F[,}]", "{ printf \"%s\", $3 }"]
    stdin: ${checks.the_configured_limit_would_do.stdout}
    expect: result.stdout.matches('^[1-9][0-9]*$')
    timeout_seconds: 5
    fail_action: escalate
  - name: its_disk
    type: command
    argv: [df, --block-size=1, "--output=used,avail", "${service.?data_dir.orValue('/var/lib/rabbitmq')}"]
    timeout_seconds: 10
    fail_action: escalate
  - name: the_limit_is_a_mistake
    type: command
    argv: [awk, "-F[,} ]+", "NR == 1 { limit = $4 } NR == 3 { sub(/^ +/, \"\"); mistaken = limit > $1 + $2 || $2 > $1 + 0 } END { exit !mistaken }"]
    stdin: "${checks.the_configured_limit_would_do.stdout.trim()}\n${checks.its_disk.stdout}"
    timeout_seconds: 5
    fail_action: escalate
    reason: Where the disk could keep to it and more than half is taken, somebody raised it on purpose, as the usual 50 MB
      protect nothing, and the alarm is a true one.

steps:
  - name: set_the_configured_limit
    type: command
    argv: [rabbitmqctl, -q, set_disk_free_limit, "${checks.configured_limit.stdout}"]
    timeout_seconds: 30
    fail_action: escalate

verification:
  - name: no_disk_alarm_is_left
    type: command
    argv: [rabbitmq-diagnostics, -q, alarms]
    expect: "!result.stdout.matches('(?i)disk (space )?alarm')"
    timeout_seconds: 30
    retries: 40
    retry_delay: 500ms
    hold: 2s
  - name: it_runs
    type: command
    argv: [rabbitmq-diagnostics, -q, check_running]
    timeout_seconds: 30

no_rollback_reason: It is what the configuration says, and the former limit would block publishers again.
