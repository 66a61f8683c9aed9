summary: Check that most conntrack entries are dead, and that no live connection needs its entry.
parameters:
  entries: { type: integer, description: The number of entries in the table. }
steps:
  - name: most_entries_have_no_socket
    type: inspect
    source: lines
    path: [/proc/net/sockstat, /proc/net/sockstat6]
    pattern: '^TCP6?:'
    select: sum(item.text.captures('(?:inuse|tw) ([0-9]+)').map(n, int(n)))
    expect: result.count > 0 && with.entries >= sum(result.items) * 20 + 1000
    fail_action: escalate
    reason: If real clients fill the table, it is too small.
  - name: forwards_nothing
    type: inspect
    source: lines
    path: [/proc/sys/net/ipv4/ip_forward, /proc/sys/net/ipv6/conf/all/forwarding]
    select: item.text
    expect: result.count > 0 && result.items.all(value, value == '0')
    fail_action: escalate
    reason: A router or container host has no sockets for the connections that pass through it.
  - name: tracks_open_connections_again
    type: sysctl
    key: net.netfilter.nf_conntrack_tcp_loose
    expect: result.value != '0'
    fail_action: escalate
    reason: Otherwise, a flush would cut the established connections.
  - name: nftables_has_no_nat
    type: command
    argv: [nft, --terse, list, ruleset]
    expect: "!result.stdout.contains('type nat ')"
    fail_action: escalate
    reason: A translated connection cannot continue without its entry.
  - name: iptables_has_no_nat
    type: inspect
    source: lines
    path: [/proc/net/ip_tables_names, /proc/net/ip6_tables_names]
    pattern: '^nat$'
    expect: result.count == 0
    fail_action: escalate
    reason: A translated connection cannot continue without its entry.
