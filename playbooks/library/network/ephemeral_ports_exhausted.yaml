metadata:
  name: ephemeral_ports_exhausted
  version: "1.1.0"
  description: >
    Outgoing connections fail because no local port is left: "Cannot assign requested address",
    EADDRNOTAVAIL, "connect() to 10.0.0.5:8080 failed (99: Cannot assign requested address)",
    thousands of sockets in TIME_WAIT to one backend, ip_local_port_range is narrow. Widens the range
    of local ports and lets TIME_WAIT sockets be reused for outgoing connections.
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
  max_duration: 3m
  references:
    - https://docs.kernel.org/networking/ip-sysctl.html

parameters:
  range:
    type: text
    description: The range of local ports. Ports that services listen on within it belong into
      net.ipv4.ip_local_reserved_ports.
    default: "10240 65535"
    pattern: "[0-9]{4,5} [0-9]{5}"

diagnose:
  - name: a_port_was_asked_for_in_vain
    type: condition
    condition: >-
      incident.events.exists(e, e.message.matches('(?i)(cannot assign requested address|EADDRNOTAVAIL|errno
      99|[(]99:|local port|ephemeral port|(no|out of) (free )?ports?)')) || incident.anomalies.exists(a,
      a.metric.contains('sockstat'))
    reason: The usual range is narrow too, and most hosts never need more.
  - name: most_local_ports_are_taken
    measures: true
    type: command
    argv:
      - awk
      - >-
        FILENAME ~ /range$/ { low = sprintf(":%04X", $1); high = sprintf(":%04X", $2); size = $2 - $1 + 1; next }
        $4 ~ /^0[1-9B]$/ { port = substr($2, length($2) - 4); if (port >= low && port <= high) n++ }
        END { exit n * 2 < size }
      - /proc/sys/net/ipv4/ip_local_port_range
      - /proc/net/tcp
      - /proc/net/tcp6
    expect_exit: [0, 1]
    expect: result.exit == 0
    reason: The same words come where the address itself is gone, and there no wider range helps.
  - name: the_range_is_narrow
    weight: weak
    type: command
    argv: [sysctl, -n, net.ipv4.ip_local_port_range]
    expect: "!result.stdout.matches('^([0-9]{1,4}|1[0-5][0-9]{3})\\\\s+6[0-9]{4}$')"
  - name: many_sockets_hold_ports
    type: command
    argv: [ss, -H, -t, -a, -n, state, time-wait]
    expect: result.stdout.size() > 1000
    weight: weak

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
  - name: most_ports_are_taken_now
    type: command
    argv:
      - awk
      - >-
        FILENAME ~ /range$/ { low = sprintf(":%04X", $1); high = sprintf(":%04X", $2); size = $2 - $1 + 1; next }
        $4 ~ /^0[1-9B]$/ { port = substr($2, length($2) - 4); if (port >= low && port <= high) n++ }
        END { exit n * 2 < size }
      - /proc/sys/net/ipv4/ip_local_port_range
      - /proc/net/tcp
      - /proc/net/tcp6
    expect_exit: [0, 1]
    expect: result.exit == 0
    timeout_seconds: 5
    fail_action: escalate
    reason: There are local ports left, so what can't be assigned is the address.
  - name: range_before
    type: command
    argv: [sysctl, -n, net.ipv4.ip_local_port_range]
    expect: "!result.stdout.matches('^10240\\\\s+65535$')"
    timeout_seconds: 5
    fail_action: escalate
    reason: With the widest range in use the client has to keep its connections.
  - name: reuse_before
    type: command
    argv: [sysctl, -n, net.ipv4.tcp_tw_reuse]
    timeout_seconds: 5

steps:
  - name: widen_the_range
    type: command
    argv: [sysctl, -q, -w, "net.ipv4.ip_local_port_range=${params.range}"]
    timeout_seconds: 10
  - name: reuse_time_wait
    type: command
    argv: [sysctl, -q, -w, net.ipv4.tcp_tw_reuse=1]
    timeout_seconds: 10
    fail_action: warn

verification:
  - name: the_range_is_wide
    type: command
    argv: [sysctl, -n, net.ipv4.ip_local_port_range]
    expect: result.stdout.matches('65535$')
    timeout_seconds: 5
    hold: 2s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 2s

rollback:
  - name: the_range_as_before
    type: command
    argv: [sysctl, -q, -w, "net.ipv4.ip_local_port_range=${checks.range_before.stdout}"]
    undoes: widen_the_range
    timeout_seconds: 10
  - name: reuse_as_before
    type: command
    argv: [sysctl, -q, -w, "net.ipv4.tcp_tw_reuse=${checks.reuse_before.stdout}"]
    undoes: reuse_time_wait
    timeout_seconds: 10
