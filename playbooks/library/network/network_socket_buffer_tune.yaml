metadata:
  name: network_socket_buffer_tune
  version: "2.0.0"
  summary: Raise the largest receive buffer and the packet backlog until the next boot.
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
    description: The largest receive buffer that a program may request, in bytes.
    default: 26214400
    min: 212992
    max: 268435456
  netdev_max_backlog:
    type: integer
    description: The number of received packets that may wait for a CPU.
    default: 5000
    min: 1000
    max: 250000

diagnose:
  - name: buffers_overflowed
    type: command
    argv: [nstat, -a, -s, -z, UdpRcvbufErrors]
    expect: result.stdout.matches('UdpRcvbufErrors +[1-9]')
  - { use: sysctl_is_below, name: buffers_are_small, with: { key: net.core.rmem_max, value: "${params.rmem_max}" } }

pre_execution_checks:
  - use: severity_warrants_action
  - use: sysctl_is_below
    with: { key: net.core.rmem_max, value: "${params.rmem_max}" }
    reason: If the buffers are already this large, the reader is too slow.

steps:
  - use: raise_sysctl
    name: buffer
    with: { key: net.core.rmem_max, value: "${params.rmem_max}" }
  - use: raise_sysctl
    name: backlog
    with: { key: net.core.netdev_max_backlog, value: "${params.netdev_max_backlog}" }

verification:
  - { use: sysctl_is_raised, with: { key: net.core.rmem_max, value: "${params.rmem_max}" } }
