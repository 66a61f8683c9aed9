summary: A kernel parameter blocks forwarding, IPv6, binding or idle connections, unlike its configuration.
steps:
  # The items are all configured network parameters, and those of the kernel that have a blocking value.
  - name: network_sysctl_has_drifted
    type: inspect
    source: lines
    path:
      - /etc/sysctl.conf
      - /{etc,run}/sysctl.d/*.conf
      - /usr/lib/sysctl.d/*.conf
      - /proc/sys/net/ipv4/ip_{forward,nonlocal_bind,unprivileged_port_start}
      - /proc/sys/net/ipv6/ip_nonlocal_bind
      - /proc/sys/net/ipv6/conf/all/{forwarding,disable_ipv6}
      - /proc/sys/net/netfilter/nf_conntrack_tcp_timeout_established
    follow: true
    pattern: '^(?:\s*-?(net[./][\w./]+)\s*=)?\s*(\d+)\s*(?:[#;].*)?$'
    where: >-
      item.groups[0] != '' || (item.path.endsWith('established') ? int(item.text) < 60 :
      item.path.matches('disable_ipv6|port_start') ? item.text != '0' : item.text == '0')
    select: >-
      {'key': (item.groups[0] != '' ? item.groups[0] : item.path.replace('/proc/sys/', '')).replace('/', '.'),
      'value': int(item.groups[1]), 'is_live': item.groups[0] == ''}
    expect: result.items.exists(a, a.is_live && result.items.exists(b, b.key == a.key && b.value != a.value))
