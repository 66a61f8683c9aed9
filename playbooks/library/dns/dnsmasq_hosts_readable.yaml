metadata:
  name: dnsmasq_hosts_readable
  version: "2.0.0"
  alias_of: dns_zone_file_readable
  replace_diagnose: true
  summary: Make dnsmasq's additional hosts file readable again, and reload dnsmasq.
  description: >
    dnsmasq runs and answers, but does not know the names of its own hosts any more: "failed to load names from
    /etc/dnsmasq.hosts: Permission denied", NXDOMAIN, "Name or service not known". Root wrote the file with its names
    anew with a strict umask, and dnsmasq, which runs as a user of its own, could not read it when it was told to. Lets
    everybody read that one file, whose contents dnsmasq tells everybody who asks, and has dnsmasq read it again without
    an interruption.
  tags: [dns, dnsmasq, hosts, addn-hosts, permissions, umask]
  impact: change
  idempotent: true
  proof: proven
  services: [dnsmasq]
  not_when: [dnsmasq refuses connections]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: log.errors, direction: above }
    events: [{ kind: [health_check_failed, check_failed], check: ["*name*", "*dns*", "*resolv*", "*lookup*"] }]
    logs:
      - "failed to load names from /\\S+: permission denied"
      - "(NXDOMAIN|name or service not known|could not resolve host|no such host)"
  max_route: execute
  scope: service
  max_duration: 3m
  references:
    - https://thekelleys.org.uk/dnsmasq/docs/dnsmasq-man.html

parameters:
  unit: { from: service.unit, default: dnsmasq.service }
  settings: { default: /etc/dnsmasq.d }
  configuration: { default: /etc/dnsmasq.conf }
  directive: { default: addn-hosts }
  user: { default: nobody }
  readers: { default: all }
  apply: { default: reload }
  last_word: { obsolete: true }

diagnose:
  - name: hosts_file_is_denied
    type: journal
    since: 24h
    pattern: failed to load names from .*Permission denied
    expect: result.count > 0
    timeout: 3500ms
  - { name: is_running, type: condition, condition: facts.unit.is_active }

pre_execution_checks:
  - { name: can_reload, type: condition, condition: facts.unit.is_active && facts.unit.can_reload }
  - name: file_lists_only_hosts
    type: inspect
    source: lines
    path: ${checks.file.items}
    where: '!item.text.matches("^\\s*(#|$|[0-9a-fA-F]*[.:][0-9a-fA-F.:]+\\s+\\S)")'
    select: item.number
    expect: result.count == 0
    fail_action: escalate
    reason: Any other line may be a secret.

verification:
  - use: check_passes
