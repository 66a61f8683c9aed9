metadata:
  name: tcp_listen_backlog_tune
  version: "1.1.0"
  description: >
    A service's listen queue overflows: clients time out while they connect although the service is
    up and the CPU is idle, "possible SYN flooding on port 8080. Sending cookies", "times the listen
    queue of a socket overflowed", "SYNs to LISTEN sockets dropped", ListenOverflows and ListenDrops
    rise, Recv-Q of the listening socket equals its Send-Q. Raises net.core.somaxconn and the SYN
    backlog and restarts the service, since a queue is sized when it begins to listen.
  tags: [network, tcp, backlog, somaxconn, syn]
  impact: change
  idempotent: true
  proof: linted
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
  somaxconn:
    type: integer
    description: The new most that a listen queue may hold.
    default: 4096
    min: 128
    max: 65535

diagnose:
  - name: queues_are_kept_short
    type: command
    argv: [sysctl, -n, net.core.somaxconn]
    expect: int(result.stdout) < params.somaxconn
  - name: queues_overflowed
    measures: true
    type: command
    argv: [nstat, -a, -s, -z, TcpExtListenOverflows]
    expect: result.stdout.matches('TcpExtListenOverflows +[1-9]')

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
  - name: there_is_a_way_to_restart
    type: condition
    condition: has(service.unit) || has(service.restart_command)
    fail_action: escalate
    reason: Configure `unit` or `restart_command` of this service.
  - name: somaxconn_before
    type: command
    argv: [sysctl, -n, net.core.somaxconn]
    expect: int(result.stdout) < params.somaxconn
    timeout_seconds: 5
    fail_action: escalate
    reason: With long queues already, the service is too slow and has to be looked at.
  - name: syn_backlog_before
    type: command
    argv: [sysctl, -n, net.ipv4.tcp_max_syn_backlog]
    timeout_seconds: 5
  - name: a_restart_loses_nothing
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_restart
    timeout_seconds: 15
    fail_action: escalate
    reason: What it holds in a deleted file would be gone, a copy of its files torn, or it waits for the lock of another.

steps:
  - name: allow_longer_queues
    type: command
    argv: [sysctl, -q, -w, "net.core.somaxconn=${params.somaxconn}"]
    timeout_seconds: 10
  - name: allow_more_handshakes
    type: command
    when: int(checks.syn_backlog_before.stdout) < params.somaxconn
    argv: [sysctl, -q, -w, "net.ipv4.tcp_max_syn_backlog=${params.somaxconn}"]
    timeout_seconds: 10
    fail_action: warn
  - name: listen_anew
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 90
    fail_action: escalate
  - name: listen_anew_by_command
    type: command
    when: "!has(service.unit)"
    argv: ["${service.restart_command}"]
    timeout_seconds: 90
    fail_action: escalate

verification:
  - name: queues_may_be_long
    type: command
    argv: [sysctl, -n, net.core.somaxconn]
    expect: int(result.stdout) >= params.somaxconn
    timeout_seconds: 5
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 40
    retry_delay: 500ms
    hold: 2s
  - name: its_unit_is_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
    retries: 10
    retry_delay: 500ms
    hold: 2s

rollback:
  - name: queues_as_before
    type: command
    argv: [sysctl, -q, -w, "net.core.somaxconn=${checks.somaxconn_before.stdout}"]
    undoes: allow_longer_queues
    timeout_seconds: 10
  - name: handshakes_as_before
    type: command
    argv: [sysctl, -q, -w, "net.ipv4.tcp_max_syn_backlog=${checks.syn_backlog_before.stdout}"]
    undoes: allow_more_handshakes
    timeout_seconds: 10
