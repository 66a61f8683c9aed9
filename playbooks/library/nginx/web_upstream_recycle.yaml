metadata:
  name: web_upstream_recycle
  version: "1.6.0"
  description: >
    A web server or proxy answers with 502 Bad Gateway, 503 or 504 Gateway Timeout because the
    application behind it on the same host is down or hangs: "connect() failed (111: Connection
    refused) while connecting to upstream", "upstream timed out", "upstream prematurely closed
    connection", the upstream's unit has failed. The proxy itself is well and is left alone:
    restarts the upstream's unit and watches until the proxy serves pages again.
  tags: [nginx, haproxy, upstream, bad gateway, gateway timeout, "502", "504"]
  impact: routine
  idempotent: true
  proof: proven
  services: [nginx, haproxy]
  aliases: [apache, caddy, traefik, envoy, varnish]
  not_when:
    - the upstream runs on another host
    - upstream moved to another address
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: "nginx_*5xx*", direction: above }
      - { metric: haproxy_server_up, direction: below }
    logs:
      - "it answers with HTTP status 50[234]"
      - "connect\\(\\) (to unix:\\S+ )?failed .*while connecting to upstream"
      - "upstream (timed out|prematurely closed)"
      - "no live upstreams while connecting to upstream"
      - "(backend|proxy) .*has no server available"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://nginx.org/en/docs/http/ngx_http_proxy_module.html
    - https://www.freedesktop.org/software/systemd/man/latest/systemctl.html

parameters:
  unit:
    type: text
    description: The unit of the application behind the proxy, on this host.
    from: service.upstream_unit
    default: none
    pattern: "none|[A-Za-z0-9_.@:-]+\\.service"
  upstream_url:
    type: text
    description: A page of the application itself, asked without the proxy.
    from: "has(service.upstream_url) ? service.upstream_url : 'http://' + service.upstream_address + '/'"
    default: ""
    pattern: "(https?://.+)?"
  asks_there:
    type: text
    description: An awk program that prints a line if a configuration names the port of an address.
    default: >-
      BEGIN { port = ARGV[1]; sub(/^.*:/, "", port); port = ":" port "([^0-9]|$)"; ARGV[1] = "" }
      { sub(/#.*/, "") } $0 ~ port { print "yes"; exit }
  lasting:
    type: text
    description: A regular expression over what an application says that will not start the next time either.
    default: >-
      (?i)(syntax ?error|(invalid|bad|missing|unknown) (config|option|setting)|config[a-z]* (file )?(error|failed|invalid)|(ModuleNotFound|Import)Error|password authentication failed|access denied for user|failed to (load environment files|locate executable))

diagnose:
  - name: probe_its_upstream_runs_here
    type: condition
    condition: params.unit != 'none'
  - name: the_proxy_itself_answers
    type: command
    when: has(service.health_url)
    argv: [curl, -s, --http1.1, -H, "Host:", -o, /dev/null, -m, "1", -w, "%{http_code} ", "${service.health_url}",
      --next, -s, -o, /dev/null, -m, "1", -w, "%{http_code}", "${service.health_url}"]
    expect_exit: [0, 28, 52, 55, 56]
    expect: >-
      result.stdout.matches('^([45][0-9][0-9] (000|50[0234])|000 50[0234])$') ? true :
      result.stdout == '000 000' && service.?software.orValue('') == 'haproxy' && params.upstream_url != '' ? null : false
    timeout: 3500ms
    reason: A proxy that says what is wrong with its upstream is alive, and so is an nginx that refuses a request without
      a host at once, while a page of its upstream takes long. HAProxy keeps everybody waiting until its own checks have
      failed; whether it is its upstream that hangs tells the next look.
  - name: the_upstream_does_not_answer
    measures: true
    type: command
    when: params.upstream_url != ''
    argv: [curl, -s, -o, /dev/null, -m, "1", "${params.upstream_url}"]
    expect_exit: [7, 18, 28, 52, 55, 56]
    timeout: 3500ms
    reason: One that answers with an error is alive, and may only pass on what somebody else told it.
  - name: probe_nobody_stopped_it_on_purpose
    type: command
    weight: weak
    when: params.unit != 'none'
    argv: [systemctl, show, "--property=ActiveState,UnitFileState", --, "${params.unit}"]
    expect: "!result.stdout.contains('ActiveState=inactive') ? true : result.stdout.contains('UnitFileState=masked') ? false : result.stdout.contains('UnitFileState=disabled') ? null : true"
  - name: the_configuration_still_leads_there
    type: command
    when: >-
      has(service.upstream_address) && !service.upstream_address.endsWith(':80') && !has(service.nginx_conf) && !has(service.haproxy_conf)
    argv: [find, -L, /etc/nginx, /etc/haproxy, -type, f, "!", -path, "*/sites-available/*", -exec, awk,
      "${params.asks_there}", "${service.upstream_address}", "{}", +]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    reason: After a release that has the application elsewhere, the one that was stopped is the old one.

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
  - name: its_upstream_runs_here
    type: condition
    condition: params.unit != 'none'
    fail_action: escalate
    reason: Configure `upstream_unit` of this service, if the application runs on this host.
  - name: nobody_keeps_it_down
    type: systemd_unit
    unit: ${params.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run.
  - name: pages_are_missing_still
    type: command
    when: has(service.health_url)
    argv: [curl, -s, -f, -o, /dev/null, -m, "2", "${service.health_url}"]
    expect_exit: [7, 18, 22, 28, 35, 52, 55, 56]
    timeout_seconds: 5
    reason: The upstream was restarted meanwhile, for its own sake.
  - name: the_upstream_still_does_not_answer
    type: command
    when: params.upstream_url != ''
    argv: [curl, -s, -o, /dev/null, -m, "2", "${params.upstream_url}"]
    expect_exit: [7, 18, 28, 52, 55, 56]
    timeout_seconds: 5
    fail_action: escalate
    reason: Where the upstream answers by itself, the fault lies between it and the proxy, or in what it says.
  - name: its_pages_are_still_missing
    type: command
    when: params.upstream_url == '' && has(service.health_url)
    argv: [curl, -s, -o, /dev/null, -m, "2", -w, "%{http_code}", "${service.health_url}"]
    expect_exit: [0, 28, 52, 55, 56]
    expect: result.stdout.matches('^(000|50[0234])$')
    timeout_seconds: 5
    fail_action: escalate
    reason: The upstream can't be asked without the proxy.
  - name: the_proxy_is_still_to_ask_there
    type: command
    when: >-
      has(service.upstream_address) && !service.upstream_address.endsWith(':80') && !has(service.nginx_conf) && !has(service.haproxy_conf)
    argv: [find, -L, /etc/nginx, /etc/haproxy, -type, f, "!", -path, "*/sites-available/*", -exec, awk,
      "${params.asks_there}", "${service.upstream_address}", "{}", +]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    timeout_seconds: 5
    fail_action: escalate
    reason: After a release that has the application elsewhere, the one that was stopped is the old one.
  - name: what_it_says
    type: command
    when: checks.?the_upstream_still_does_not_answer.?exit.orValue(7) == 7
    argv: [journalctl, --unit, "${params.unit}", --lines=30, --reverse, --since=-2min, --output=cat, --quiet, --no-pager]
    timeout_seconds: 5
    fail_action: warn
  - name: no_old_lock_keeps_it_from_starting
    type: condition
    condition: >-
      !checks.?what_it_says.?stdout.orValue('').matches('(?i)[.](pid|lock|lck)[^a-z].{0,60}(exists|already running)')
    reason: It would trip over the same file again, which another playbook removes.
  - name: it_would_not_fall_again
    type: systemd_unit
    unit: ${params.unit}
    expect: >-
      result.changed_config_file == '' && !(result.crashed_on_start && result.restored_path == '' &&
      checks.?what_it_says.?stdout.orValue('').matches(params.lasting))
    timeout_seconds: 15
    fail_action: escalate
    reason: It ends right after each start, and somebody has changed its settings, or it blames what a restart leaves as it is.
  - name: it_loses_nothing_and_waits_for_nobody
    type: systemd_unit
    unit: ${params.unit}
    operation: may_restart
    expect: result.blocked_on == []
    timeout_seconds: 15
    fail_action: escalate
    reason: What it holds in a deleted file would be gone, a copy of its files torn; or it waits for another's lock or
      answer, and would afterwards as well.

steps:
  - name: restart_the_upstream
    type: systemd_unit
    unit: ${params.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 120
    fail_action: escalate

verification:
  - name: the_upstream_answers
    type: http_check
    when: has(service.upstream_url)
    url: ${service.upstream_url}
    timeout_seconds: 5
    retries: 40
    retry_delay: 500ms
  - name: the_proxy_serves_pages
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 40
    retry_delay: 500ms
    hold: 2s
  - name: the_upstream_stays_active
    type: systemd_unit
    unit: ${params.unit}
    expect_state: active
    hold: 2s

no_rollback_reason: A restart can't be undone; if the upstream does not come back, a person is told.
