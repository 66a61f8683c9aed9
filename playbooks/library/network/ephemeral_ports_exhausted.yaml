metadata:
  name: ephemeral_ports_exhausted
  version: "2.0.0"
  summary: Widen the range of local ports and allow the reuse of sockets in TIME_WAIT.
  description: >
    Outgoing connections fail because no local port is left: "Cannot assign requested address", EADDRNOTAVAIL,
    "connect() to 10.0.0.5:8080 failed (99: Cannot assign requested address)", thousands of sockets in TIME_WAIT to one
    backend, ip_local_port_range is narrow. Widens the range of local ports and lets TIME_WAIT sockets be reused for
    outgoing connections.
  tags: [network, tcp, ports, time-wait]
  impact: change
  idempotent: true
  services: []
  not_when:
    - bind() failed, a listening address does not exist
    - too many open files
  signature:
    series:
      - { metric: node_sockstat_TCP_tw, direction: above }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: health.up, direction: below }
    logs:
      - "cannot assign requested address"
      - "EADDRNOTAVAIL|errno 99|\\(99:"
      - "(ephemeral|local) ports? .*(exhaust|used up|left|range)"
      - "(no|out of) (free |local |ephemeral )+ports?"
  max_route: execute
  proof: proven
  scope: host
  max_duration: 4m
  references:
    - https://docs.kernel.org/networking/ip-sysctl.html

parameters:
  range:
    type: text
    description: The new range. Add the ports within it on which services listen to `net.ipv4.ip_local_reserved_ports`.
    default: "10240 65535"
    pattern: "[0-9]{4,5} [0-9]{5}"

diagnose:
  - name: ports_are_reported_missing
    type: condition
    when: "!incident.anomalies.exists(a, a.metric.contains('sockstat'))"
    condition: >-
      incident.events.exists(e, e.message.matches('(?i)cannot assign requested address|EADDRNOTAVAIL|errno 99|[(]99:')
      || e.message.matches('(?i)(local|ephemeral|no|out of) (free )?port'))
  # The items are the sockets in use and in TIME_WAIT, and then the first and last port of the range.
  - name: sockets_fill_half_the_range
    type: inspect
    source: lines
    path: [/proc/net/sockstat, /proc/sys/net/ipv4/ip_local_port_range]
    pattern: '^(?:TCP: inuse )?(\d+)\s+(?:orphan \d+ tw )?(\d+)'
    select: item.groups.map(number, int(number))
    expect: 2 * sum(result.items[0]) > result.items[1][1] - result.items[1][0]
    measures: true
    reason: A missing local address causes the same error, and a wider range does not help then.
  - name: range_is_narrow
    type: sysctl
    key: net.ipv4.ip_local_port_range
    expect: int(result.value.words()[1]) - int(result.value.words()[0]) < 45000
    weight: weak
  - name: many_sockets_in_time_wait
    type: command
    argv: [ss, --no-header, --tcp, --numeric, state, time-wait]
    expect: size(result.stdout) > 1000
    weight: weak

pre_execution_checks:
  - use: severity_warrants_action
  - name: range
    type: sysctl
    key: net.ipv4.ip_local_port_range
    expect: result.value != params.range
    fail_action: escalate
    reason: The range is already wide, so the client must reuse its connections.
  - name: sockets
    type: command
    argv: [ss, --no-header, --tcp, --numeric, state, connected,
      "sport ge :${checks.range.value.words()[0]} and sport le :${checks.range.value.words()[1]}"]
  # The lines of ss have equal length, which gives their number even if the output was truncated.
  - name: half_the_ports_are_taken
    type: value
    values:
      ports: int(checks.range.value.words()[1]) - int(checks.range.value.words()[0]) + 1
      line_bytes: size(checks.sockets.stdout.capture('.*')) + 1
      taken: (size(checks.sockets.stdout) + checks.sockets.?dropped_bytes.orValue(0)) / result.line_bytes
    expect: 2 * result.taken >= result.ports
    fail_action: escalate
    reason: Local ports are available, so the error is about the address.

steps:
  - { name: widen_range, type: sysctl, key: net.ipv4.ip_local_port_range, value: "${params.range}" }
  - { name: reuse_time_wait, type: sysctl, key: net.ipv4.tcp_tw_reuse, value: "1" }

verification:
  # The filter leaves out inbound connections, and sockets in TIME_WAIT, which are reused from now on.
  - name: ports_are_free
    type: command
    argv: [ss, --no-header, --tcp, --numeric, state, connected, exclude, time-wait,
      "sport ge :${params.range.words()[0]} and sport le :${params.range.words()[1]}"]
    expect: >-
      (size(result.stdout) + result.?dropped_bytes.orValue(0)) / (size(result.stdout.capture('.*')) + 1) * 10 <
      (int(params.range.words()[1]) - int(params.range.words()[0])) * 9
    hold: 2s
    reason: A client that leaks connections takes the new ports too.
  - use: health_check_recovers
  - use: check_passes
