metadata:
  name: network_socket_buffer_tune
  version: "1.0.0"
  description: >
    Datagrams are lost within the host: UdpRcvbufErrors and "packet receive errors" rise, statsd,
    syslog or DNS messages vanish under load, "receive buffer errors", rx_dropped grows although the
    link is fine, the second column of softnet_stat counts drops. Raises the largest receive buffer
    and the backlog of packets until the next boot.
  tags: [network, udp, buffer, drops]
  impact: change
  idempotent: true
  services: []
  not_when:
    - errors on the wire, a bad cable
  signature:
    series:
      - { metric: system.network_receive_drops, direction: above }
      - { metric: node_netstat_Udp_RcvbufErrors, direction: above }
      - { metric: node_network_receive_drop_total, direction: above }
      - { metric: node_softnet_dropped_total, direction: above }
      - { metric: check.state, direction: above }
    logs:
      - "(receive|rcv) ?buf(fer)? ?errors"
      - "softnet.*drop|backlog.*drop"
      - "udp.*(drop|lost|loss)"
  max_route: execute
  proof: linted
  scope: host
  max_duration: 3m
  references:
    - https://docs.kernel.org/admin-guide/sysctl/net.html

parameters:
  rmem_max:
    type: integer
    description: The largest receive buffer a program may ask for, in bytes.
    default: 26214400
    min: 212992
    max: 268435456
  netdev_max_backlog:
    type: integer
    description: How many packets of an interface may wait for a CPU.
    default: 5000
    min: 1000
    max: 250000

diagnose:
  - name: buffers_overflowed
    type: command
    argv: [nstat, -a, -s, -z, UdpRcvbufErrors]
    expect: result.stdout.matches('UdpRcvbufErrors +[1-9]')
  - name: they_are_small
    type: command
    argv: [sysctl, -n, net.core.rmem_max]
    expect: int(result.stdout) < params.rmem_max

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
  - name: rmem_before
    type: command
    argv: [sysctl, -n, net.core.rmem_max]
    expect: int(result.stdout) < params.rmem_max
    timeout_seconds: 5
    fail_action: escalate
    reason: With large buffers already, the reader is too slow.
  - name: backlog_before
    type: command
    argv: [sysctl, -n, net.core.netdev_max_backlog]
    timeout_seconds: 5

steps:
  - name: larger_buffers
    type: command
    argv: [sysctl, -q, -w, "net.core.rmem_max=${params.rmem_max}"]
    timeout_seconds: 10
  - name: longer_backlog
    type: command
    when: int(checks.backlog_before.stdout) < params.netdev_max_backlog
    argv: [sysctl, -q, -w, "net.core.netdev_max_backlog=${params.netdev_max_backlog}"]
    timeout_seconds: 10

verification:
  - name: buffers_may_be_large
    type: command
    argv: [sysctl, -n, net.core.rmem_max]
    expect: int(result.stdout) >= params.rmem_max
    timeout_seconds: 5
    hold: 2s

rollback:
  - name: buffers_as_before
    type: command
    argv: [sysctl, -q, -w, "net.core.rmem_max=${checks.rmem_before.stdout}"]
    undoes: larger_buffers
    timeout_seconds: 10
  - name: backlog_as_before
    type: command
    argv: [sysctl, -q, -w, "net.core.netdev_max_backlog=${checks.backlog_before.stdout}"]
    undoes: longer_backlog
    timeout_seconds: 10
