metadata:
  name: arp_table_expand
  version: "1.0.1"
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
  max_duration: 3m
  references:
    - https://man7.org/linux/man-pages/man7/arp.7.html

parameters:
  thresh3:
    type: integer
    description: The hard limit of entries; the soft ones become a half and a quarter of it.
    default: 8192
    min: 1024
    max: 1048576

diagnose:
  - name: the_limit_is_low
    type: command
    argv: [sysctl, -n, net.ipv4.neigh.default.gc_thresh3]
    expect: int(result.stdout) < params.thresh3
  - name: the_kernel_says_so
    type: command
    argv: [journalctl, --dmesg, --since=-15min, --lines=200, --reverse, --output=cat, --quiet, --no-pager]
    expect: result.stdout.contains('table overflow')
    timeout: 3500ms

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
  - name: hard_before
    type: command
    argv: [sysctl, -n, net.ipv4.neigh.default.gc_thresh3]
    expect: int(result.stdout) < params.thresh3
    timeout_seconds: 5
    fail_action: escalate
    reason: A network with more neighbours than that has to be looked at, it may be scanned.
  - name: soft_before
    type: command
    argv: [sysctl, -n, net.ipv4.neigh.default.gc_thresh2]
    timeout_seconds: 5
  - name: least_before
    type: command
    argv: [sysctl, -n, net.ipv4.neigh.default.gc_thresh1]
    timeout_seconds: 5

steps:
  - name: raise_the_hard_limit
    type: command
    argv: [sysctl, -q, -w, "net.ipv4.neigh.default.gc_thresh3=${params.thresh3}"]
    timeout_seconds: 10
  - name: raise_the_soft_limit
    type: command
    argv: [sysctl, -q, -w, "net.ipv4.neigh.default.gc_thresh2=${params.thresh3 / 2}"]
    timeout_seconds: 10
  - name: raise_the_least
    type: command
    argv: [sysctl, -q, -w, "net.ipv4.neigh.default.gc_thresh1=${params.thresh3 / 4}"]
    timeout_seconds: 10

verification:
  - name: the_limit_is_higher
    type: command
    argv: [sysctl, -n, net.ipv4.neigh.default.gc_thresh3]
    expect: int(result.stdout) >= params.thresh3
    timeout_seconds: 5
    hold: 2s

rollback:
  - name: hard_as_before
    type: command
    argv: [sysctl, -q, -w, "net.ipv4.neigh.default.gc_thresh3=${checks.hard_before.stdout}"]
    undoes: raise_the_hard_limit
    timeout_seconds: 10
  - name: soft_as_before
    type: command
    argv: [sysctl, -q, -w, "net.ipv4.neigh.default.gc_thresh2=${checks.soft_before.stdout}"]
    undoes: raise_the_soft_limit
    timeout_seconds: 10
  - name: least_as_before
    type: command
    argv: [sysctl, -q, -w, "net.ipv4.neigh.default.gc_thresh1=${checks.least_before.stdout}"]
    undoes: raise_the_least
    timeout_seconds: 10
