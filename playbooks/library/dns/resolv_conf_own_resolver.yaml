metadata:
  name: resolv_conf_own_resolver
  version: "2.0.0"
  summary: Put the host's own resolver first in /etc/resolv.conf when no listed name server responds.
  description: >
    No name is found on this host any more, although its own resolver (unbound, dnsmasq, systemd-resolved) runs and
    answers others: "Temporary failure in name resolution", getent ends with 2. A VPN client, a DHCP client or a
    deployment has overwritten /etc/resolv.conf with name servers that are gone. Puts the host's own resolver before
    them; every other line stays, and nothing is restarted.
  tags: [dns, resolv.conf, resolver, vpn, dhcp, overwritten]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when: [the resolver itself does not answer, one of the name servers answers and does not know the name]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: log.errors, direction: above }
    events: [{ kind: [health_check_failed, check_failed], check: ["*name*", "*dns*", "*resolv*", "*lookup*"] }]
    logs:
      - "temporary failure in name resolution"
      - "could not resolve host"
      - "name or service not known"
      - "EAI_AGAIN|ENOTFOUND"
  max_route: execute
  scope: host
  max_duration: 3m
  references:
    - https://man7.org/linux/man-pages/man5/resolv.conf.5.html

parameters:
  own: { obsolete: true }
  asks: { obsolete: true }

diagnose:
  - name: local_resolver_listens
    type: command
    argv: [ss, --no-header, --listening, --udp, --numeric, "sport = :53"]
    expect: result.stdout.matches(r'\s(127\.0\.0\.(1|53)|0\.0\.0\.0|\*)(%lo)?:53\s')
  - use: name_servers_respond
    name: no_name_server_responds
    with: { expected: false }
    timeout: 3500ms
    measures: true
  - name: local_resolver_is_not_listed
    type: inspect
    source: lines
    path: /etc/resolv.conf
    follow: true
    pattern: '^nameserver\s+(127\.0\.0\.(1|53)|0\.0\.0\.0|::1)\s*$'
    expect: "result.count == 0 ? null : false"
  - name: files_are_readable
    type: inspect
    source: files
    path: [/etc/resolv.conf, /etc/nsswitch.conf]
    follow: true
    where: "!item.permissions.matches('r..r..r..')"
    expect: "result.count == 0 ? null : false"

pre_execution_checks:
  - use: severity_warrants_action
  - name: listed
    type: inspect
    source: files
    path: /etc/resolv.conf
    where: item.type == 'file'
    select: item.text.captures(r'(?m)^nameserver\s+(\S+)')
    expect: result.count == 1
    fail_action: escalate
    reason: If it is a symbolic link, another program manages it and would overwrite the change.
  - { name: sockets, type: command, argv: [ss, --no-header, --listening, --udp, --numeric, "sport = :53"] }
  - name: resolver
    type: value
    values:
      bound: checks.sockets.stdout.captures(r'\s([0-9.*]+)(?:%\S+)?:53\s')
      is_wildcard: "'0.0.0.0' in result.bound || '*' in result.bound"
      address: "result.is_wildcard || '127.0.0.1' in result.bound ? '127.0.0.1' : '127.0.0.53'"
      is_listed: >-
        checks.listed.items[0].exists(server, server in result.bound || server == '::1' ||
        result.is_wildcard && server.matches('^(127|0)[.]'))
    expect: (result.is_wildcard || result.address in result.bound) && !result.is_listed
    fail_action: escalate
    reason: The host has no resolver of its own, or already uses it.
  - use: name_servers_respond
    name: still_no_name_server_responds
    with: { expected: false, seconds: 2 }
    fail_action: escalate
    reason: A name server that responds may be listed on purpose, even if it does not know every name.

steps:
  - name: list_local_resolver_first
    type: file
    operation: replace
    path: /etc/resolv.conf
    pattern: '\A'
    replacement: 'nameserver ${checks.resolver.address}\n'

verification:
  - { use: name_servers_respond, retries: 3, hold: 1s }
  - use: check_passes
