metadata:
  name: tcp_listen_backlog_tune
  version: "2.0.0"
  summary: Raise the limits of the TCP listen queue, and restart the service so that it uses them.
  description: >
    A service's listen queue overflows: clients time out while they connect although the service is
    up and the CPU is idle, "possible SYN flooding on port 8080. Sending cookies", "times the listen
    queue of a socket overflowed", "SYNs to LISTEN sockets dropped", ListenOverflows and ListenDrops
    rise, Recv-Q of the listening socket equals its Send-Q. Raises net.core.somaxconn and the SYN
    backlog and restarts the service, since a queue is sized when it begins to listen.
  tags: [network, tcp, backlog, somaxconn, syn]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - an attack or a flood from few addresses
    - connection refused
  signature:
    series:
      - { metric: node_netstat_TcpExt_ListenOverflows, direction: above }
      - { metric: node_netstat_TcpExt_ListenDrops, direction: above }
      - { metric: check.state, direction: above }
      - { metric: health.latency_seconds, direction: above }
      - { metric: health.up, direction: below }
    logs:
      - "possible syn flooding"
      - "(listen|accept) (queue|backlog).*(overflow|full|drop)"
      - "ListenOverflows|ListenDrops|SYNs to LISTEN"
      - "(somaxconn|(listen|syn|accept|tcp) backlog).*(exceed|full|overflow|too (small|low))"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://docs.kernel.org/admin-guide/sysctl/net.html
    - https://man7.org/linux/man-pages/man2/listen.2.html

parameters:
  somaxconn: { type: integer, default: 4096, min: 128, max: 65535, description: The new limit of a listen queue. }

diagnose:
  - { name: limit_is_low, type: sysctl, key: net.core.somaxconn, expect: int(result.value) < params.somaxconn }
  - name: queues_overflowed
    measures: true
    type: command
    when: "!has(facts.port)"
    argv: [nstat, -a, -s, -z, TcpExtListenOverflows]
    expect: result.stdout.matches('TcpExtListenOverflows +[1-9]')
  - name: own_queue_overflowed
    measures: true
    type: command
    when: has(facts.port)
    # The last field of `skmem` counts the connections that this listener has dropped.
    argv: [ss, -Hltnm, "sport = :${facts.port.number}"]
    expect: result.stdout.matches(',d[1-9][0-9]*[)]')

pre_execution_checks:
  - name: limit_is_still_low
    type: sysctl
    key: net.core.somaxconn
    expect: int(result.value) < params.somaxconn
    fail_action: escalate
    reason: If a long queue overflows, the service is too slow.
  - name: limit_caps_the_queue
    type: command
    when: has(facts.port)
    argv: [ss, -Hltn, "sport = :${facts.port.number}"]
    expect: result.stdout.lines().exists(line, int(line.words()[2]) == int(checks.limit_is_still_low.value))
    fail_action: escalate
    reason: The service asks for a shorter queue than the kernel allows, so its own setting must be raised.
  - { name: syn_backlog, type: sysctl, key: net.ipv4.tcp_max_syn_backlog }
  - name: restart_loses_nothing
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_restart
    fail_action: escalate

steps:
  - { name: raise_queue_limit, type: sysctl, key: net.core.somaxconn, value: "${params.somaxconn}" }
  - name: raise_syn_backlog
    type: sysctl
    when: int(checks.syn_backlog.value) < params.somaxconn
    key: net.ipv4.tcp_max_syn_backlog
    value: ${params.somaxconn}
    fail_action: warn
  - { name: restart, type: service, operation: restart, timeout: 90s }

verification:
  - name: overflows_have_stopped
    type: command
    when: has(facts.port)
    argv: [ss, -Hltnm, "sport = :${facts.port.number}"]
    expect: result.stdout.captures(',d([0-9]+)[)]').distinct() == ['0']
    retries: 40
    retry_delay: 500ms
    hold: 10s
    reason: A longer queue absorbs bursts. It does not help a service that is too slow.
  - name: service_responds
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout: 5s
    retries: 40
    retry_delay: 500ms
    hold: 2s
  - name: unit_is_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - use: check_passes
