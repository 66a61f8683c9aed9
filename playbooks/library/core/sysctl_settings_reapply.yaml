metadata:
  name: sysctl_settings_reapply
  version: "2.0.0"
  summary: Set a kernel parameter back to the value in the host's sysctl files.
  description: >
    A kernel setting differs from what is configured: packets are not routed because ip_forward is 0 after an update or
    another tool reset it, rp_filter, tcp or vm settings went back to their defaults, "sysctl net.ipv4.ip_forward is 0,
    expected 1", containers or VPN clients lose their way out and their check fails: connection timed out. Or IPv6 was
    switched off by disable_ipv6 and a health check of ::1 fails: cannot assign requested address. Or a service does not
    start, as it may not bind to the address that moves between two hosts (ip_nonlocal_bind), "cannot bind socket
    (Cannot assign requested address)", or to its low port (ip_unprivileged_port_start), "bind: permission denied". Or
    connection tracking forgets established connections after seconds, so that a firewall drops idle ones and a service
    that keeps one to its database hangs again and again: "health check fails: no answer within". Applies its value
    from /etc/sysctl.d or /etc/sysctl.conf again.
  tags: [kernel, sysctl, routing, drift]
  impact: change
  idempotent: true
  services: []
  not_when: [the setting was changed on purpose in an experiment]
  signature:
    series:
      - { metric: node_sysctl_*, direction: below }
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
    events:
      - { kind: [health_check_failed, check_failed], cause: [timeout, no_route] }
      - { kind: check_failed, output: ["*timed out*", "*no route to host*", "*unreachable*",
          "*cannot assign requested address*"] }
      - { kind: health_check_failed, cause: timeout }
    logs:
      - "(connect|connection|connecting|dial) .*timed out"
      - "cannot assign requested address"
      - "bind.*permission denied"
      - "sysctl .*(is|differs|expected|wrong|drift)"
      - "ip_forward|(ip )?forwarding (is )?(disabled|off)"
      - "(not|no longer) (routed|forwarded)"
  max_route: execute
  proof: proven
  scope: host
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/sysctl.d.html

parameters:
  key:
    type: text
    description: The parameter, if the service has a `sysctl`. Otherwise Hale examines common network parameters.
    from: service.sysctl
    default: net.ipv4.ip_forward
    pattern: "(net|vm|fs|kernel)(\\.[A-Za-z0-9_-]+)+"
  value:
    type: text
    description: The value that `key` must have.
    from: string(service.sysctl_value)
    default: "1"
    pattern: "[0-9 ]+"
  lacking: { obsolete: true }

diagnose:
  - { use: network_sysctl_has_drifted, when: "!has(service.sysctl)" }
  - name: value_differs
    type: sysctl
    when: has(service.sysctl)
    key: ${params.key}
    expect: result.value != params.value
    measures: true
  - name: value_is_configured
    type: inspect
    when: has(service.sysctl)
    source: lines
    path: [/etc/sysctl.conf, "/{etc,run}/sysctl.d/*.conf", /usr/lib/sysctl.d/*.conf]
    pattern: ^ *-?${params.key.quoteRegex()} *= *${params.value} *$
    expect: result.count > 0

pre_execution_checks:
  - use: severity_warrants_action
  - { use: network_sysctl_has_drifted, name: found, when: "!has(service.sysctl)" }
  - name: drift
    type: value
    when: "!has(service.sysctl)"
    values:
      live: >-
        checks.found.items.filter(a, a.is_live && checks.found.items.exists(b, b.key == a.key && b.value != a.value))
      key: result.live[0].key
      wanted: checks.found.items.filter(a, !a.is_live && a.key == result.key).map(a, a.value).distinct()
      is_looser: >-
        result.key.endsWith('port_start') ? result.wanted[0] < result.live[0].value :
        !result.key.endsWith('established') || result.wanted[0] >= 600
    expect: size(result.live) == 1 && size(result.wanted) == 1 && result.is_looser
    fail_action: escalate
    reason: Several parameters differ, the files disagree, or the configured value would not unblock anything.
  - name: setting
    type: value
    values:
      key: "has(service.sysctl) ? params.key : checks.drift.key"
      value: "has(service.sysctl) ? params.value : string(checks.drift.wanted[0])"
      # Connections that conntrack has forgotten stay blocked until the service opens new ones.
      lost_connections: result.key.endsWith('established') && !facts.?health.?is_up.orValue(true)
      needs_restart: >-
        !has(service.sysctl) && has(facts.unit) && !facts.unit.is_job &&
        (facts.unit.is_failed || result.lost_connections)
  - { name: still_differs, type: sysctl, key: "${checks.setting.key}", expect: result.value != checks.setting.value }
  - name: a_file_has_the_value
    type: inspect
    when: has(service.sysctl)
    source: lines
    path: [/etc/sysctl.conf, "/{etc,run}/sysctl.d/*.conf", /usr/lib/sysctl.d/*.conf]
    pattern: ^ *-?${params.key.quoteRegex()} *= *${params.value} *$
    expect: result.count > 0
    fail_action: escalate
    reason: Hale applies only a value that the host's files configure.
  - { use: may_restart, when: checks.setting.needs_restart }

steps:
  - { name: apply, type: sysctl, key: "${checks.setting.key}", value: "${checks.setting.value}" }
  - { name: restart, type: service, when: checks.setting.needs_restart, operation: restart, timeout: 90s }

verification:
  - name: value_stays_set
    type: sysctl
    key: ${checks.setting.key}
    expect: result.value == checks.setting.value
    hold: 2s
  - use: health_check_recovers
  - use: check_passes
