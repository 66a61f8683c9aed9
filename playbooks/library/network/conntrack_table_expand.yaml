metadata:
  name: conntrack_table_expand
  version: "2.0.0"
  summary: Double a full connection tracking table, or flush its dead entries if it cannot grow.
  description: >
    The connection tracking table is full: "nf_conntrack: nf_conntrack: table full, dropping packet", "nf_conntrack:
    expectation table full", nf_conntrack_count is close to nf_conntrack_max. Health checks get no answer within their
    time, Redis or a database did not answer within its time, latency is high and new connections fail or hang, also
    to services that are well, while established ones go on. Doubles the table until the next boot, as far as memory
    allows, or empties it where it can't grow and is full of connections that ended long ago.
  tags: [network, conntrack, netfilter, table]
  impact: change
  idempotent: true
  services: []
  not_when:
    - an attack or a flood from few addresses
  signature:
    series:
      - { metric: node_nf_conntrack_entries, direction: above }
      - { metric: "*conntrack_count", direction: above }
      - { metric: system.conntrack_percent, direction: above }
      - { metric: check.state, direction: above }
      - { metric: "system.network_receive_drops", direction: above }
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: redis.up, direction: below }
      - { metric: database.up, direction: below }
    events:
      - { kind: health_check_failed, cause: timeout }
      - { kind: database_unavailable, product: [postgresql, redis], cause: timeout }
    logs:
      - "nf_conntrack: .*table full"
      - "conntrack.*(table|limit|max).*(full|reached|exhaust|used)"
      - "conntrack (WARNING|CRITICAL)"
      - "(connect|connection|connecting|dial) .*timed out"
  max_route: execute
  proof: proven
  scope: host
  max_duration: 3m
  references:
    - https://docs.kernel.org/networking/nf_conntrack-sysctl.html

parameters:
  most:
    type: integer
    description: The largest size of the table. An entry takes about 320 bytes.
    default: 1048576
    min: 16384
    max: 16777216

diagnose:
  - name: table_is_full
    type: inspect
    measures: true
    source: lines
    path: [/proc/sys/net/netfilter/nf_conntrack_count, /proc/sys/net/netfilter/nf_conntrack_max]
    select: int(item.text)
    expect: result.count == 2 && result.items[0] * 10 >= result.items[1] * 9
  - { use: sysctl_is_below, name: may_grow, with: { key: net.netfilter.nf_conntrack_max, value: "${params.most}" } }
  - name: packets_were_dropped
    type: command
    argv: [conntrack, --stats]
    expect: "result.stdout.matches('\\\\sdrop=[1-9]') ? true : null"
  - name: kernel_reports_full_table
    type: journal
    weight: weak
    kernel: true
    since: 15m
    pattern: table full
    expect: "result.count > 0 ? true : null"
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: limit
    type: sysctl
    key: net.netfilter.nf_conntrack_max
    expect: int(result.value) * 2 <= params.most
    fail_action: escalate
    reason: If a table this large is full, more room would only hide the cause.
  - name: entries
    type: sysctl
    key: net.netfilter.nf_conntrack_count
    expect: int(result.value) * 10 >= int(checks.limit.value) * 8
    fail_action: escalate
    reason: A table with free entries drops no packets.
  - name: writable
    type: command
    argv: [test, -w, /proc/sys/net/netfilter/nf_conntrack_max]
    expect_exit: [0, 1]
    reason: A container cannot change the size of the table.
  - use: conntrack_may_be_flushed
    when: checks.writable.exit == 1
    with: { entries: "${int(checks.entries.value)}" }

steps:
  - name: double_table
    type: sysctl
    when: checks.writable.exit == 0
    key: net.netfilter.nf_conntrack_max
    value: ${int(checks.limit.value) * 2}
  - name: flush_table
    type: command
    when: checks.writable.exit == 1
    argv: [conntrack, --flush]

verification:
  - name: table_has_room
    type: inspect
    source: lines
    path: [/proc/sys/net/netfilter/nf_conntrack_count, /proc/sys/net/netfilter/nf_conntrack_max]
    select: int(item.text)
    expect: result.items[0] * 10 < result.items[1] * 9
    retries: 3
    hold: 4s
  - use: service_is_healthy

no_rollback_reason: Flushed entries cannot be restored; live connections are tracked again. The size is rolled back.
