metadata:
  name: tcp_memory_raise
  version: "2.0.0"
  summary: Double TCP's memory limits and allow more orphaned sockets until the next boot.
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
  max_duration: 4m
  references:
    - https://man7.org/linux/man-pages/man7/tcp.7.html

parameters:
  orphans: { type: integer, default: 262144, min: 4096, max: 4194304, description: The new limit on orphaned sockets. }
  most_pages:
    type: integer
    description: The highest value for the upper limit of `tcp_mem`, in pages.
    default: 4194304
    min: 4096
    max: 1073741824

diagnose:
  - name: kernel_reports_shortage
    type: journal
    kernel: true
    since: 15m
    pattern: "TCP: out of memory|orphaned sockets"
    expect: result.count > 0
    timeout: 3500ms
  - { name: host_has_memory, type: metric_check, series: system.memory_percent, condition: value < 85.0 }

pre_execution_checks:
  - use: severity_warrants_action
  - name: host_still_has_memory
    type: metric_check
    series: system.memory_percent
    condition: value < 85.0
    fail_action: escalate
  - { name: current, type: sysctl, key: net.ipv4.tcp_mem }
  - name: doubled
    type: value
    values:
      pages: checks.current.value.words().map(n, int(n) * 2)
      text: result.pages.map(n, string(n)).join(' ')
    expect: min(result.pages) > 0 && max(result.pages) <= params.most_pages
    fail_action: escalate
    reason: If a limit this high is exhausted, an operator must find out what uses it.

steps:
  - { name: double_memory, type: sysctl, key: net.ipv4.tcp_mem, value: "${checks.doubled.text}" }
  - { use: raise_sysctl, name: orphans, with: { key: net.ipv4.tcp_max_orphans, value: "${params.orphans}" } }

verification:
  # The item is the number of orphans and the pages in use.
  - name: tcp_has_memory
    type: inspect
    source: lines
    path: /proc/net/sockstat
    pattern: '^TCP: .* orphan (\d+) .* mem (\d+)'
    select: item.groups.map(number, int(number))
    expect: result.items[0][0] * 10 < params.orphans * 9 && result.items[0][1] * 10 < max(checks.doubled.pages) * 9
    hold: 10s
    reason: Sockets that nobody reads fill a higher limit too.
  - use: service_is_healthy
  - use: check_passes
