metadata:
  name: dns_resolver_restart
  version: "1.3.0"
  description: >
    The local DNS resolver (unbound, dnsmasq) is gone or hangs: names do not resolve any more,
    "Temporary failure in name resolution" and "Could not resolve host" are logged everywhere on the
    host, port 53 refuses connections or nothing answers, the resolver's unit has failed. Restarts
    the resolver and checks that a name resolves again as programs see it.
  tags: [dns, resolver, restart, unbound, dnsmasq, name resolution]
  impact: routine
  idempotent: true
  proof: proven
  services: [unbound, dnsmasq]
  aliases: [coredns, pdns, systemd-resolved]
  not_when:
    - forwarder or upstream name server does not answer
    - SERVFAIL dnssec validation
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: check.state, direction: above }
      - { metric: process.instances, direction: below }
      - { metric: unbound_up, direction: below }
      - { metric: "probe_dns_*", direction: below }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "systemd unit [^ ]+ is down:"
      - "(temporary failure in name resolution|could not resolve host|name or service not known)"
      - "(unbound|dnsmasq|named)\\.service failed"
      - "health check .*(unbound|dns|dnsmasq).*fails: (connection refused|no answer within|connection reset|its process)"
      - "check [a-z0-9_.-]*(dns|lookup|resol)[a-z0-9_.-]* fails: it says nothing"
      - "check .* fails: .*(dns lookup|lookup of|(cannot|can.t|does not|failed to|unable to) resolve|nxdomain|servfail)"
      - "(no servers could be reached|resolver .*(does not answer|timed out|no answer))"
  max_route: execute
  scope: service
  max_duration: 3m
  references:
    - https://unbound.docs.nlnetlabs.nl/en/latest/manpages/unbound.html
    - https://man7.org/linux/man-pages/man1/getent.1.html

parameters:
  probe_name:
    type: text
    description: A name that has to resolve; one of the house's own zone says most.
    from: service.dns_probe_name
    default: none
    pattern: "[A-Za-z0-9_.-]+"
  is_unbound:
    type: boolean
    description: Whether it is unbound, which tells who above it does not answer.
    from: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).contains('unbound')"
    default: false
  is_about_names:
    type: boolean
    description: Whether the service is a resolver, or somebody misses a name. A host without a name server finds none either.
    from: >-
      (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)unbound|dns|named|bind|resol') ||
      incident.events.exists(e, e.message.matches('(?i)dns|resol|look ?up|nxdomain|servfail|name or service|no such host|getaddrinfo|ENOTFOUND|EAI_AGAIN'))
    default: false

diagnose:
  - name: the_host_asks_it_and_everybody_may_read_so
    type: command
    argv:
      - find
      - -L
      - /etc/resolv.conf
      - /etc/nsswitch.conf
      - -maxdepth
      - "0"
      - -type
      - f
      - (
      - "!"
      - -perm
      - "-444"
      - -print
      - -o
      - -name
      - resolv.conf
      - -exec
      - awk
      - >-
        FILENAME ~ /fib_trie$/ { if ($1 == "|--") ip = $2; else if (/host LOCAL/) mine[ip] = 1; next }
        FILENAME ~ /udp$/ { if ($2 ~ /:0035$/) { any = 1; at[substr($2, 1, 8)] = 1 } next }
        $1 == "nameserver" { n++; split($2, a, ".");
        if ($2 ~ /:/ || (sprintf("%02X%02X%02X%02X", a[4], a[3], a[2], a[1]) in at)) here = 1;
        if (("00000000" in at) && ($2 ~ /^127[.]/ || ($2 in mine))) here = 1 }
        END { if (any && n && !here) print "elsewhere" }
      - /proc/net/fib_trie
      - /proc/net/udp
      - "{}"
      - ;
      - )
    expect_exit: [0, 1]
    expect: "result.stdout == '' ? null : false"
    reason: Who may not read it finds no name, and who asks others does not ask it, however well the resolver is.
  - name: it_waits_for_no_server_above_it
    type: command
    when: "!has(service.dns_control)"
    argv: [timeout, "1.5", "${params.is_unbound ? ['unbound-control', 'dump_infra'] : ['getent', '-s', 'hosts:dns', 'hosts', 'localhost']}"]
    expect_exit: [0, 1, 2, 3, 124]
    expect: >-
      !params.is_about_names ? false :
      result.exit != 0 ? (result.stderr.contains('control-enable') ? null : true) :
      params.is_unbound && result.stdout.matches(' t(A|AAAA|other) ([2-9]|[1-9][0-9]+) ') || !params.is_unbound &&
      incident.events.exists(e, e.message.matches('(?i)(did not end within|time(d )?-?out|no answer|not answer|unreachable)'))
      ? false : null
    timeout: 3s
    reason: One that reacts, and lets others wait for a name, waits itself for the name server above it.
  - name: the_name_does_not_resolve
    type: command
    when: params.probe_name != 'none'
    argv: [timeout, "1.5", getent, -s, "hosts:dns", hosts, "${params.probe_name}"]
    expect_exit: [2, 124]
    timeout: 3500ms
    reason: The name server is asked, since /etc/hosts answers whether it lives or not.
  - name: the_resolver_does_not_react
    measures: true
    type: command
    when: has(service.dns_control)
    argv: [timeout, "1", "${service.dns_control}"]
    expect_exit: [1, 3, 124]
    timeout: 3500ms
    reason: The answer of its control tool, like unbound-control status, tells a resolver that hangs from a forwarder that does.
  - name: probe_nobody_stopped_it_on_purpose
    type: command
    weight: weak
    when: has(service.unit)
    argv: [systemctl, show, "--property=ActiveState,UnitFileState", --, "${service.unit}"]
    expect: "!result.stdout.contains('ActiveState=inactive') ? true : result.stdout.contains('UnitFileState=masked') ? false : result.stdout.contains('UnitFileState=disabled') ? null : true"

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
  - name: there_is_a_way_to_restart
    type: condition
    condition: has(service.unit) || has(service.restart_command)
    fail_action: escalate
    reason: Configure `unit` or `restart_command` of this service.
  - name: it_stopped_at_no_setting
    type: command
    when: has(service.unit)
    argv: [journalctl, --unit, "${service.unit}", --lines=30, --reverse, --since=-1h, --output=cat, --quiet, --no-pager]
    expect: >-
      !(result.stdout.matches("^((([^S\\n]|S[^t\\n]|St[^a\\n]|Sta[^r\\n]|Star[^t\\n]|Start[^e\\n])[^\\n]*)?\\n)*[^\\n]*Failed with result '(exit-code|start-limit-hit|protocol)'") && result.stdout.matches('(?i)^((([^S\\n]|S[^t\\n]|St[^a\\n]|Sta[^r\\n]|Star[^t\\n]|Start[^e\\n])[^\\n]*)?\\n)*[^\\n]*(unrecognized (option|configuration|argument)|(unknown|unexpected) (option|variable|field|directive|parameter|argument)|illegal argument|invalid (option|config|value|parameter)|bad (config|directive)|fatal config|contains errors|parse error|syntax error|interface conversion|failed_to_prepare_config|config[a-z]* (file )?(error|failed|invalid)|(error|failure).{0,40} config|unknown keyword|bad option|error in configuration)'))
    timeout_seconds: 10
    fail_action: escalate
    reason: What ends because of a setting ends again at each start; a person has to correct it.
  - name: address_that_was_missing
    type: command
    when: checks.?it_stopped_at_no_setting.?stdout.orValue('').matches('(?i)cannot assign requested address')
    argv:
      - awk
      - >-
        BEGIN { n = split(ARGV[1], line, "\n"); for (i = 1; i <= n; i++) if (tolower(line[i]) ~ /cannot assign requested address/ &&
        match(line[i], /[0-9]+[.][0-9]+[.][0-9]+[.][0-9]+/)) { printf "%s", substr(line[i], RSTART, RLENGTH); exit } }
      - ${checks.it_stopped_at_no_setting.stdout}
    timeout_seconds: 5
    fail_action: warn
  - name: that_address_is_there_now
    type: command
    when: checks.?address_that_was_missing.?stdout.orValue('') != ''
    argv: [ip, -oneline, route, get, "${checks.address_that_was_missing.stdout}"]
    expect_exit: [0, 1, 2]
    expect: result.stdout.startsWith('local ')
    timeout_seconds: 5
    retries: 40
    retry_delay: 250ms
    fail_action: escalate
    reason: Without the address on which it listens it ends at each start; after a boot the network may be late.
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run, and on a standby it has to stay down.
  - name: nobody_else_has_its_port
    type: command
    when: >-
      checks.?it_stopped_at_no_setting.?stdout.orValue('').matches('(?i)^((([^S\n]|S[^t\n]|St[^a\n]|Sta[^r\n]|Star[^t\n]|Start[^e\n])[^\n]*)?\n)*[^\n]*address already in use')
    argv: [ss, --udp, --tcp, --listening, --numeric, --processes, --no-header, sport, "=", ":53"]
    expect: >-
      result.stdout.trim() == '' || result.stdout.contains(params.is_unbound ? '"unbound"' : '"dnsmasq"')
    timeout_seconds: 5
    fail_action: escalate
    reason: Two name servers want one port; a person has to say whose it is.
  - name: the_name_still_does_not_resolve
    type: command
    when: params.probe_name != 'none'
    argv: [timeout, "4", getent, -s, "hosts:dns", hosts, "${params.probe_name}"]
    expect_exit: [2, 124]
    timeout_seconds: 10
    reason: A resolver that answers again needs nothing.
  - name: its_unit
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: "true"
    fail_action: warn
  - name: the_host_asks_this_resolver
    type: command
    when: checks.?its_unit.?active_state.orValue('') == 'active'
    argv:
      - awk
      - >-
        FILENAME ~ /fib_trie$/ { if ($1 == "|--") ip = $2; else if (/host LOCAL/) mine[ip] = 1; next }
        FILENAME ~ /udp$/ { if ($2 ~ /:0035$/) { any = 1; at[substr($2, 1, 8)] = 1 } next }
        $1 == "nameserver" { n++; split($2, a, ".");
        if ($2 ~ /:/ || (sprintf("%02X%02X%02X%02X", a[4], a[3], a[2], a[1]) in at)) here = 1;
        if (("00000000" in at) && ($2 ~ /^127[.]/ || ($2 in mine))) here = 1 }
        END { if (any && n && !here) print "elsewhere" }
      - /proc/net/fib_trie
      - /proc/net/udp
      - /etc/resolv.conf
    expect_exit: [0, 1, 2]
    expect: result.stdout == ''
    timeout_seconds: 5
    fail_action: escalate
    reason: It runs, and /etc/resolv.conf names other servers. A restart would only take it from those who do ask it.
  - name: it_can_be_verified
    type: condition
    condition: params.probe_name != 'none' || has(service.unit)
    fail_action: escalate
    reason: Configure `dns_probe_name` or `unit` of this service; without them nothing tells whether it helped.

steps:
  - name: forget_its_failures
    type: systemd_unit
    when: has(service.unit) && checks.?its_unit.?active_state.orValue('') != 'active'
    unit: ${service.unit}
    operation: reset_failed
    timeout_seconds: 20
    fail_action: warn
    reason: Else systemd refuses to start what has failed too often.
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 120
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit)"
    argv: ["${service.restart_command}"]
    timeout_seconds: 120
    fail_action: escalate
  - name: see_what_its_check_says
    type: metric_check
    when: "incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))"
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 40
    retry_delay: 300ms
    fail_action: warn
  - name: restart_it_once_more
    type: systemd_unit
    when: has(service.unit) && steps.?see_what_its_check_says.?value.orValue(0.0) > 0.0
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 120
    fail_action: escalate
    reason: What was wrong above it may have lasted a moment longer, and be in its cache again.

verification:
  - name: the_name_resolves
    type: command
    when: params.probe_name != 'none'
    argv: [timeout, "4", getent, -s, "hosts:dns", hosts, "${params.probe_name}"]
    timeout_seconds: 6
    retries: 10
    retry_delay: 1s
    hold: 2s
  - name: its_unit_is_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
    retries: 5
    hold: 2s
  - name: the_check_is_content
    type: metric_check
    when: "incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))"
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 30
    retry_delay: 1s

no_rollback_reason: A restart can't be undone; the cache that is lost fills again by itself.
