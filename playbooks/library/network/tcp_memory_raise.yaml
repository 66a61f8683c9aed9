metadata:
  name: tcp_memory_raise
  version: "1.0.2"
  description: >
    TCP runs out of its own memory: "TCP: out of memory -- consider tuning tcp_mem", "too many of
    orphaned sockets", connections are reset or stall with many sockets open although the host has
    memory. Doubles net.ipv4.tcp_mem's limit and allows more orphans until the next boot.
  tags: [network, tcp, memory, orphans]
  impact: change
  idempotent: true
  services: []
  not_when:
    - the host's memory is used up
  signature:
    series:
      - { metric: node_sockstat_TCP_mem, direction: above }
      - { metric: node_sockstat_TCP_orphan, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "TCP: out of memory"
      - "too many (of )?orphaned sockets"
      - "tcp_mem"
  max_route: ask
  proof: linted
  scope: host
  max_duration: 3m
  references:
    - https://man7.org/linux/man-pages/man7/tcp.7.html

parameters:
  orphans:
    type: integer
    description: How many sockets without an owner may be left.
    default: 262144
    min: 4096
    max: 4194304
  most_pages:
    type: integer
    description: The highest that its high mark may become here, in pages of memory.
    default: 4194304
    min: 4096
    max: 1073741824

diagnose:
  - name: the_kernel_says_so
    type: command
    argv: [journalctl, --dmesg, --since=-15min, --lines=200, --reverse, --output=cat, --quiet, --no-pager]
    expect: "result.stdout.matches('(TCP: out of memory|orphaned sockets)')"
    timeout: 3500ms
  - name: the_host_has_memory
    type: metric_check
    series: system.memory_percent
    condition: value < 85.0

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
  - name: the_host_has_memory_left
    type: metric_check
    series: system.memory_percent
    condition: value < 85.0
    fail_action: escalate
  - name: tcp_mem_before
    type: command
    argv: [sysctl, -n, net.ipv4.tcp_mem]
    timeout_seconds: 5
  - name: low_before
    type: command
    argv: [cut, -f1, /proc/sys/net/ipv4/tcp_mem]
    expect: int(result.stdout) > 0
    timeout_seconds: 5
  - name: pressure_before
    type: command
    argv: [cut, -f2, /proc/sys/net/ipv4/tcp_mem]
    expect: int(result.stdout) > 0
    timeout_seconds: 5
  - name: high_before
    type: command
    argv: [cut, -f3, /proc/sys/net/ipv4/tcp_mem]
    expect: int(result.stdout) > 0 && int(result.stdout) * 2 <= params.most_pages
    timeout_seconds: 5
    fail_action: escalate
    reason: What was raised so far already needs a person.
  - name: orphans_before
    type: command
    argv: [sysctl, -n, net.ipv4.tcp_max_orphans]
    timeout_seconds: 5

steps:
  - name: more_memory
    type: command
    argv: [sysctl, -q, -w, "net.ipv4.tcp_mem=${int(checks.low_before.stdout) * 2} ${int(checks.pressure_before.stdout) * 2} ${int(checks.high_before.stdout) * 2}"]
    timeout_seconds: 10
  - name: more_orphans
    type: command
    when: int(checks.orphans_before.stdout) < params.orphans
    argv: [sysctl, -q, -w, "net.ipv4.tcp_max_orphans=${params.orphans}"]
    timeout_seconds: 10

verification:
  - name: it_has_more
    type: command
    argv: [cut, -f3, /proc/sys/net/ipv4/tcp_mem]
    expect: int(result.stdout) > int(checks.high_before.stdout)
    timeout_seconds: 5
    hold: 2s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 10

rollback:
  - name: memory_as_before
    type: command
    argv: [sysctl, -q, -w, "net.ipv4.tcp_mem=${checks.tcp_mem_before.stdout}"]
    undoes: more_memory
    timeout_seconds: 10
  - name: orphans_as_before
    type: command
    argv: [sysctl, -q, -w, "net.ipv4.tcp_max_orphans=${checks.orphans_before.stdout}"]
    undoes: more_orphans
    timeout_seconds: 10
