metadata:
  name: arp_table_expand
  version: "2.0.0"
  summary: Raise the limits of the IPv4 neighbor table until the next boot.
  description: >
    The neighbour table overflows: "neighbour: arp_cache: neighbor table overflow!", "neighbour table
    overflow", hosts of the same network can't be reached or only now and then, "No buffer space
    available" from ping, the number of ARP or NDP entries is at gc_thresh3. Raises the thresholds of
    its garbage collection until the next boot.
  tags: [network, arp, neighbour, ndp, table]
  impact: change
  idempotent: true
  services: []
  signature:
    series:
      - { metric: node_arp_entries, direction: above }
      - { metric: check.state, direction: above }
    logs:
      - "neighbou?r(: .*)? table overflow"
      - "arp_cache.*overflow|ndisc_cache.*overflow"
      - "arp .*(overflow|full|gc_thresh)"
  max_route: execute
  proof: linted
  scope: host
  max_duration: 4m
  references:
    - https://man7.org/linux/man-pages/man7/arp.7.html

parameters:
  thresh3:
    type: integer
    description: The new hard limit on entries. The two lower thresholds become a half and a quarter of it.
    default: 8192
    min: 1024
    max: 1048576

diagnose:
  - use: sysctl_is_below
    name: limit_is_low
    with: { key: net.ipv4.neigh.default.gc_thresh3, value: "${params.thresh3}" }
  - name: kernel_reports_overflow
    type: journal
    kernel: true
    since: 15m
    pattern: table overflow
    expect: result.count > 0
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - use: sysctl_is_below
    with: { key: net.ipv4.neigh.default.gc_thresh3, value: "${params.thresh3}" }

steps:
  - use: raise_sysctl
    name: hard_limit
    with: { key: net.ipv4.neigh.default.gc_thresh3, value: "${params.thresh3}" }
  - use: raise_sysctl
    name: soft_limit
    with: { key: net.ipv4.neigh.default.gc_thresh2, value: "${params.thresh3 / 2}" }
  - use: raise_sysctl
    name: minimum
    with: { key: net.ipv4.neigh.default.gc_thresh1, value: "${params.thresh3 / 4}" }

verification:
  - { name: table, type: command, argv: [ip, -statistics, ntable, show, name, arp_cache] }
  - name: table_has_room
    type: condition
    condition: int(steps.table.stdout.capture(' entries ([0-9]+)')) * 10 < params.thresh3 * 9
  - name: overflows_have_stopped
    type: command
    argv: [ip, -statistics, ntable, show, name, arp_cache]
    expect: result.stdout.capture('table_fulls ([0-9]+)') == steps.table.stdout.capture('table_fulls ([0-9]+)')
    hold: 10s
    reason: A scan of a large network fills the larger table too.
  - use: health_check_recovers
  - use: check_passes
