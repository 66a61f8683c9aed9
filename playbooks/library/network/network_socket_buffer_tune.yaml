metadata:
  name: network_socket_buffer_tune
  version: "2.0.0"
  summary: Raise the receive buffer of a UDP socket that drops datagrams, and restart its service.
  description: >
    Datagrams are lost within the host: UdpRcvbufErrors and "packet receive errors" rise, statsd,
    syslog or DNS messages vanish under load, "receive buffer errors", rx_dropped grows although the
    link is fine, the second column of softnet_stat counts drops. Raises the receive buffer and the
    backlog of packets until the next boot, and reopens the socket.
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
  max_route: ask
  proof: proven
  scope: host
  max_duration: 6m
  references:
    - https://docs.kernel.org/admin-guide/sysctl/net.html
    - https://man7.org/linux/man-pages/man7/socket.7.html

parameters:
  rmem_max:
    type: integer
    description: The largest receive buffer that a program may request, in bytes.
    default: 26214400
    min: 212992
    max: 268435456
  rmem_default:
    type: integer
    description: The receive buffer of a program that requests none, in bytes.
    default: 4194304
    min: 212992
    max: 268435456
  netdev_max_backlog:
    type: integer
    description: The number of received packets that may wait for a CPU.
    default: 5000
    min: 1000
    max: 250000

# In the output of ss, `rb` is the size of a socket's buffer and `d` the number of its drops.
diagnose:
  - name: a_socket_has_dropped
    type: command
    argv: [ss, --udp, --listening, --numeric, --memory, --oneline, --no-header]
    expect: result.stdout.matches(',d[1-9]')
    measures: true

pre_execution_checks:
  - use: severity_warrants_action
  - name: sockets
    type: command
    argv: [ss, --udp, --listening, --numeric, --memory, --oneline, --no-header, --processes]
  - name: dropping
    type: inspect
    source: list
    items: ${checks.sockets.stdout.lines()}
    pattern: 'pid=\d+.*,d[1-9]'
    sort: -int(item.capture(',d([0-9]+)[)]$'))
    select: >-
      {'address': item.words()[3], 'pid': int(item.capture(',pid=([0-9]+)')),
      'bytes': int(item.capture(',rb([0-9]+),t'))}
    first: 1
    expect: result.count == 1
    fail_action: escalate
    reason: No listening socket has dropped a datagram.
  - name: reader
    type: inspect
    source: processes
    where: item.pid == checks.dropping.items[0].pid && item.unit.endsWith('.service')
    select: item.unit
    expect: result.count == 1
    fail_action: escalate
    reason: A buffer is sized when its socket is opened, and Hale can only restart a service to reopen it.
  - { name: default_size, type: sysctl, key: net.core.rmem_default }
  - { name: largest_size, type: sysctl, key: net.core.rmem_max }
  - name: buffer
    type: value
    values:
      bytes: checks.dropping.items[0].bytes
      is_default: result.bytes == int(checks.default_size.value) && result.bytes < params.rmem_default
      # The kernel doubles a requested size.
      is_capped: result.bytes == 2 * int(checks.largest_size.value) && result.bytes < 2 * params.rmem_max
    expect: result.is_default || result.is_capped
    fail_action: escalate
    reason: The program chose the size of its buffer itself, or it is too slow even with a large one.
  - use: unit_is_not_infrastructure
    with: { unit: "${checks.reader.items[0]}" }
  - name: restart_loses_nothing
    type: systemd_unit
    unit: ${checks.reader.items[0]}
    operation: may_restart
    fail_action: escalate

steps:
  - name: raise_default
    type: sysctl
    when: checks.buffer.is_default
    key: net.core.rmem_default
    value: ${params.rmem_default}
  - { name: raise_cap, type: sysctl, when: checks.buffer.is_capped, key: net.core.rmem_max, value: "${params.rmem_max}" }
  - use: raise_sysctl
    name: backlog
    with: { key: net.core.netdev_max_backlog, value: "${params.netdev_max_backlog}" }
  - { name: restart, type: service, unit: "${checks.reader.items[0]}", operation: restart, timeout: 90s }

verification:
  - name: buffer_has_grown
    type: command
    argv: [ss, --udp, --listening, --numeric, --memory, --oneline, --no-header]
    expect: >-
      result.stdout.lines().exists(s, s.words()[3] == checks.dropping.items[0].address &&
      int(s.capture(',rb([0-9]+),t')) > checks.buffer.bytes)
    retries: 30
  - name: drops_have_stopped
    type: command
    argv: [ss, --udp, --listening, --numeric, --memory, --oneline, --no-header]
    expect: >-
      result.stdout.lines().filter(s, s.words()[3] == checks.dropping.items[0].address)
      .map(s, s.endsWith(',d0)')).distinct() == [true]
    hold: 15s
    reason: A larger buffer absorbs bursts. It does not help a reader that is too slow.
  - use: check_passes
