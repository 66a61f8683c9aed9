metadata:
  name: memory_used_up_restart
  version: "2.0.0"
  summary: Restart the service that holds most of the host's memory.
  description: >
    The host's memory and swap are used up by one service that grows without end: memory percent is high,
    available memory is nearly gone, swap fills, and one process holds more than all others together, so that
    the OOM killer may soon choose a victim. Restarts the service that holds the memory, where it is one that
    may be restarted.
  tags: [memory, swap, leak, restart]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - a database that fills its configured cache
    - the kernel's slab or page cache
    - many processes share the memory
  signature:
    series:
      - { metric: system.memory_percent, direction: above }
      - { metric: system.memory_available_bytes, direction: below }
      - { metric: system.swap_percent, direction: above }
      - { metric: node_memory_MemAvailable_bytes, direction: below }
    logs:
      - "(memory|swap) (is )?(low|short|exhausted|used up|nearly gone)"
      - "(memory|swap) (WARNING|CRITICAL)"
  max_route: execute
  scope: host
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.resource-control.html
    - https://man7.org/linux/man-pages/man5/proc_pid_status.5.html

parameters:
  resource: { type: text, description: What is used up., default: memory, one_of: [memory, swap] }
  protected:
    type: text
    description: A regular expression for units to leave alone, besides known data stores and system services.
    default: "^$"
  most_sockets:
    type: integer
    description: A process with more open sockets may need its memory for its clients.
    default: 100
    min: 1
    max: 1000000

diagnose:
  - name: memory_is_low
    type: metric_check
    measures: true
    recheck: true
    series: system.memory_percent
    condition: value > 80.0
  - name: largest_process_is_a_service
    type: command
    argv: [ps, -e, -o, "rss=,unit:200=", --sort=-rss]
    expect: result.stdout.matches('^ *[0-9]+ +[A-Za-z0-9_.@:-]+[.]service *\n')
    timeout: 3500ms
  - name: one_consumer_dominates
    type: condition
    condition: >-
      incident.top_consumers[0].resource == 'memory' && (size(incident.top_consumers) < 2 ||
      incident.top_consumers[0].amount > 2.0 * incident.top_consumers[1].amount)

pre_execution_checks:
  - use: severity_warrants_action
  - name: is_used_up
    type: metric_check
    series: system.${params.resource}_percent
    condition: "value > (params.resource == 'swap' ? 80.0 : 90.0)"
    max_age: 1m
    fail_action: wait
    max_wait: 30s
  - name: usage
    type: inspect
    source: lines
    path: /proc/[0-9]*/status
    pattern: '^Vm(RSS|Swap):\s+[1-9]'
    where: item.text.startsWith('VmSwap') == (params.resource == 'swap')
    sort: -int(item.text.words()[1])
    select: "{'pid': item.path.dirname().basename(), 'kb': int(item.text.words()[1])}"
    limit: 5000
    retries: 2
    fail_action: escalate
  - { name: total, type: command, argv: [grep, ^MemTotal, /proc/meminfo] }
  - name: one_process_holds_most
    type: condition
    condition: >-
      checks.usage.count > 0 && checks.usage.items[0].kb * 2 >
      (params.resource == 'swap' ? sum(checks.usage.items.map(p, p.kb)) : int(checks.total.stdout.words()[1]))
    fail_action: escalate
  - name: unit
    type: command
    argv: [ps, -o, "unit:200=", -p, "${checks.usage.items[0].pid}"]
    expect: result.stdout.trim().matches('^[A-Za-z0-9_.@:-]+[.]service$')
    fail_action: escalate
  - use: unit_is_not_infrastructure
    with: { unit: "${checks.unit.stdout.trim()}", protected: "${params.protected}" }
  - use: unit_does_not_need_its_memory
    with: { unit: "${checks.unit.stdout.trim()}", most_sockets: "${params.most_sockets}" }
  - name: is_still_used_up
    type: metric_check
    series: system.${params.resource}_percent
    condition: "value > (params.resource == 'swap' ? 80.0 : 90.0)"
    max_age: 1m
  - name: restart_loses_no_work
    type: systemd_unit
    unit: ${checks.unit.stdout.trim()}
    operation: may_restart
    fail_action: escalate

steps:
  - name: restart
    type: systemd_unit
    unit: ${checks.unit.stdout.trim()}
    operation: restart
    expect_state: active
    timeout: 90s

verification:
  - name: restarted_unit_is_active
    type: systemd_unit
    unit: ${checks.unit.stdout.trim()}
    expect_state: active
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - { use: service_is_healthy, when: "service.?unit.orValue('') == checks.unit.stdout.trim()" }
  - name: is_available_again
    type: metric_check
    series: system.${params.resource}_percent
    condition: "value < (params.resource == 'swap' ? 80.0 : 90.0)"
    max_age: 1m
    retries: 20
    retry_delay: 500ms

no_rollback_reason: A restart cannot be undone.
