metadata:
  name: network_configuration_reapply
  version: "1.3.1"
  description: >
    An interface lost what was configured on it: the default route is missing, "Network is
    unreachable", "connect: Network is unreachable", an address was removed, `ip route` shows no
    default, or a route set by hand leads to a gateway that is gone ("No route to host"), while the link
    itself is up. Lets the network manager (systemd-networkd,
    NetworkManager or ifupdown) apply its configuration to the interface again.
  tags: [network, route, address, networkd]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the interface is down or has no carrier
    - the gateway does not answer
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: node_network_route_*, direction: below }
    logs:
      - "network is unreachable"
      - "(no route to host|host (is )?unreachable)"
      - "(no|missing|lost|without).*default (route|gateway)"
      - "default (route|gateway).*(missing|lost|gone|not (found|set))"
      - "(address|route) .*(removed|missing|lost|gone)"
  max_route: execute
  scope: host
  max_duration: 3m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/networkctl.html
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.network.html

parameters:
  interface:
    type: text
    description: The interface whose configuration is applied again. Where none is named it is the one that has
      lost a route of its configuration.
    from: "has(service.interface) ? service.interface : incident.labels.interface"
    default: ""
    pattern: "[A-Za-z0-9_.:@-]{0,15}"
  manager:
    type: text
    description: Who configures it.
    default: networkd
    one_of: [networkd, networkmanager, ifupdown]
  missing:
    type: text
    description: An awk program over the kernel's routes and systemd-networkd's files that names what is configured
      for `dev`, or for any interface with a link where that is empty, and not there, or there by another gateway, and `default`
      where there is no default route. An address counts only where the interface has none at all, since one of several may
      have moved to another host. With `only` it names the interface instead.
    default: >-
      function hex(ip, a) { split(ip, a, "."); return sprintf("%02X%02X%02X%02X", a[4], a[3], a[2], a[1]) }
      function say(text) { if (!only) print text; else if (!(name in said)) { said[name]; print name } }
      function tell() { if (to != "") { k = name hex(to); if (!(k in up)) say(to "/" bits);
      else if (gateway != "" && !((k hex(gateway)) in up)) say(to "/" bits " elsewhere") } to = gateway = "" }
      FNR == 1 { tell(); table = /^Iface/; mine = 0; section = "" }
      FILENAME ~ /operstate$/ { split(FILENAME, f, "/"); if ($1 != "down") link[f[5]]; next }
      table { busy[$1]; if ($2 == "00000000" && $8 == "00000000") { general = 1; first[$1 $3] = 1 } else up[$1 $2] = up[$1 $2 $3] = 1; next }
      /^\[/ { tell(); section = $1 }
      section == "[Match]" && /^Name=[A-Za-z0-9_.:@-]+$/ { name = substr($0, 6); mine = dev == "" ? name in link : name == dev }
      section == "[Network]" && mine && /^Gateway=[0-9.]+$/ { leads = name;
      if (general && !((name hex(substr($0, 9))) in first)) say("default elsewhere") }
      (section == "[Network]" || section == "[Address]") && mine && !(name in busy) &&
      /^Address=[0-9.]+\/([0-9]|[12][0-9]|3[01])$/ { say(substr($0, 9)) }
      section == "[Route]" && mine && /^Destination=[0-9.]+\/[0-9]+$/ {
      split(substr($0, 13), d, "/"); if (d[2] > 0) { to = d[1]; bits = d[2] } }
      section == "[Route]" && mine && /^Gateway=[0-9.]+$/ { gateway = substr($0, 9) }
      END { tell(); if (!general && dev leads != "") { name = dev != "" ? dev : leads; say("default") } }

diagnose:
  - name: a_route_is_missing
    measures: true
    type: command
    argv: [find, -L, /sys/class/net, /proc/net/route, /etc/systemd/network, /run/systemd/network, -maxdepth, "2",
      "(", -name, operstate, -o, -name, route, -o, -name, "*.network", ")",
      -exec, awk, -v, "dev=${params.interface}", "${params.missing}", "{}", +]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    reason: The default route, or an address or route that systemd-networkd's configuration has for this interface.
  - name: the_link_is_there
    type: command
    when: params.interface != ''
    argv: [ip, -o, link, show, dev, "${params.interface}"]
    expect: result.stdout.matches('<([^>]*,)?LOWER_UP[,>]')
  - name: networkd_manages_it
    type: command
    when: params.manager == 'networkd' && params.interface != ''
    argv: [networkctl, status, --no-pager, "${params.interface}"]
    expect: result.stdout.contains('Network File') && !result.stdout.contains('unmanaged')
    weight: weak
  - name: networkd_runs
    type: command
    when: params.manager == 'networkd' && params.interface == ''
    argv: [systemctl, is-active, systemd-networkd.service]
    expect_exit: [0, 3]
    expect: "result.stdout.trim() == 'active' ? true : null"
    weight: weak
    reason: Who configured the interfaces is there to do it again.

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
  - name: which_lost_a_route
    type: command
    when: params.interface == '' && params.manager == 'networkd'
    argv: [find, -L, /sys/class/net, /proc/net/route, /etc/systemd/network, /run/systemd/network, -maxdepth, "2",
      "(", -name, operstate, -o, -name, route, -o, -name, "*.network", ")",
      -exec, awk, -v, "only=1", "${params.missing}", "{}", +]
    expect_exit: [0, 1]
    expect: result.stdout.trim().matches('^[A-Za-z0-9_.:@-]{1,15}$')
    timeout_seconds: 5
    fail_action: escalate
    reason: Where it is not one alone, name the `interface` of the service, or the parameter.
  - name: the_interface_is_known
    type: condition
    condition: params.interface != '' || has(checks.which_lost_a_route.stdout)
    fail_action: escalate
    reason: Configure `interface` of the service, or the parameter.
  - name: the_link_is_up
    type: command
    argv: [ip, -o, link, show, dev, "${params.interface != '' ? params.interface : checks.which_lost_a_route.stdout.trim()}"]
    expect: result.stdout.matches('<([^>]*,)?LOWER_UP[,>]')
    timeout_seconds: 5
    fail_action: escalate
    reason: Without a link there is nothing to configure.
  - name: a_route_is_gone
    type: command
    argv: [find, -L, /sys/class/net, /proc/net/route, /etc/systemd/network, /run/systemd/network, -maxdepth, "2",
      "(", -name, operstate, -o, -name, route, -o, -name, "*.network", ")",
      -exec, awk, -v, "dev=${params.interface}", "${params.missing}", "{}", +]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    timeout_seconds: 5
    fail_action: escalate
    reason: Where the routes are there, the trouble is behind the gateway.

  - name: the_other_gateway_is_gone
    type: command
    when: checks.a_route_is_gone.stdout.contains('elsewhere')
    argv: [ip, -4, neighbour, show, dev, "${params.interface != '' ? params.interface : checks.which_lost_a_route.stdout.trim()}", nud, failed, nud, incomplete]
    expect: result.stdout != ''
    timeout_seconds: 5
    retries: 3
    retry_delay: 500ms
    fail_action: escalate
    reason: A route that was led by hand over a gateway that answers may be there to stay.

steps:
  - name: ask_networkd
    type: command
    when: params.manager == 'networkd'
    argv: [networkctl, reconfigure, "${params.interface != '' ? params.interface : checks.which_lost_a_route.stdout.trim()}"]
    timeout_seconds: 30
    fail_action: escalate
  - name: ask_networkmanager
    type: command
    when: params.manager == 'networkmanager'
    argv: [nmcli, device, reapply, "${params.interface}"]
    timeout_seconds: 30
    fail_action: escalate
  - name: ask_ifupdown
    type: command
    when: params.manager == 'ifupdown'
    argv: [ifup, --force, "${params.interface}"]
    timeout_seconds: 60
    fail_action: escalate

verification:
  - name: no_route_is_missing
    type: command
    argv: [find, -L, /sys/class/net, /proc/net/route, /etc/systemd/network, /run/systemd/network, -maxdepth, "2",
      "(", -name, operstate, -o, -name, route, -o, -name, "*.network", ")",
      -exec, awk, -v, "dev=${params.interface}", "${params.missing}", "{}", +]
    expect_exit: [0, 1]
    expect: result.stdout == '' || result.stdout.trim() == 'default' && checks.a_route_is_gone.stdout.trim() != 'default'
    timeout_seconds: 5
    retries: 20
    retry_delay: 1s
    hold: 2s
    reason: Some hosts have no default route, and are meant to have none.
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 10
    retry_delay: 1s

no_rollback_reason: The configuration on disk is what is meant; nobody wants the missing route back.
