metadata:
  name: nginx_reload
  version: "1.4.0"
  description: >
    nginx answers with 502 or 504, or serves a stale state, although its master process runs and
    the upstream is well: "connect() failed (111: Connection refused) while connecting to
    upstream", "no live upstreams" or "upstream timed out" is logged because an upstream has moved
    to another address and nginx still uses the old one, or workers exited on a signal or hang in
    shutting down. Tests the configuration and reloads nginx gracefully: names are resolved anew,
    new workers start, old ones finish their requests.
  tags: [nginx, reload, workers, upstream, resolve, bad gateway]
  impact: routine
  idempotent: true
  proof: proven
  services: [nginx]
  aliases: [openresty, tengine]
  not_when:
    - nginx -t reports an error in the configuration
    - the upstream itself is down
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: "nginx.*", direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "worker process [0-9<*>]+ exited on signal"
      - "no live upstreams while connecting to upstream"
      - "upstream timed out"
      - "connect\\(\\) failed .*while connecting to upstream"
      - "it answers with HTTP status 50[24]"
  max_route: execute
  scope: service
  max_duration: 3m
  references:
    - https://nginx.org/en/docs/control.html

parameters:
  configuration:
    type: text
    description: The configuration file.
    from: service.nginx_conf
    default: /etc/nginx/nginx.conf
    pattern: "/[A-Za-z0-9_./@-]+"
  pid_file:
    type: text
    description: The file that holds the master process's pid.
    from: service.pid_file
    default: /run/nginx.pid
    pattern: "/[A-Za-z0-9_./@-]+"
  error_log:
    type: text
    description: The log in which nginx says which upstream it could not reach.
    from: service.log_path
    default: /var/log/nginx/error.log
    pattern: "/[A-Za-z0-9_./@-]+"
  names_of_upstreams:
    type: text
    description: An awk program that prints the names and addresses to which the configuration passes requests.
    default: >-
      BEGIN { n = split(ARGV[1], line, "\n"); for (i = 1; i <= n && count < 50; i++) { name = line[i];
      sub(/^.*(server|_pass)[ \t]+/, "", name); sub(/^[a-z]+:[/][/]/, "", name); sub(/[ \t;:/].*$/, "", name);
      if (name ~ /^[A-Za-z0-9][A-Za-z0-9.-]*$/ && !(name in had)) { had[name] = 1; count++; printf "%s ", name } } }
  refused_where_it_is:
    type: text
    description: >-
      An awk program that prints the address and port of the upstream that was last complained of, if a name
      of the configuration still has that address, and the configuration that port.
    default: >-
      BEGIN { n = split(ARGV[1], line, "\n"); for (i = n; i > 0; i--) if (match(line[i], /, upstream: "[a-z]+:[/][/][0-9.]+:[0-9]+/)) {
      at = substr(line[i], RSTART, RLENGTH); sub(/^.*[/]/, "", at); address = at; sub(/:.*/, "", address);
      port = at; sub(/^.*:/, "", port);
      if (port != 80 && port != 443 && ARGV[3] !~ (":" port "([^0-9]|$)")) exit;
      m = split(ARGV[2], is, /[ \n]+/); for (j = 1; j <= m; j++) if (is[j] == address) { print at; exit } exit } }

diagnose:
  - name: a_reload_can_help
    type: condition
    when: >-
      !incident.events.exists(e, !e.message.matches('(?i)^health check .* fails: (no answer within|.*timed out)')) &&
      !incident.anomalies.exists(a, a.metric != 'log.lines' && !a.metric.matches('^(process|system|health|nginx)[.]')) ||
      incident.events.exists(e, e.message.matches('(?i)connect[(][)] .*(permission denied|network is unreachable).* while connecting to upstream')) ||
      incident.events.exists(e, e.message.matches('it answers with HTTP status (40[34]|410|503)')) &&
      !incident.events.exists(e, e.message.matches('(?i)(HTTP status 50[24]|while connecting to upstream|upstream timed out|exited on signal)')) ||
      incident.events.exists(e, e.message.matches('^health check .* fails: its certificate')) &&
      !incident.events.exists(e, e.message.matches('(?i)(HTTP status 50[24]|while connecting to upstream|upstream timed out|exited on signal)')) ||
      size(incident.events) > 0 && incident.events.all(e, e.message.matches('^health check .* fails: it answers with HTTP status 50[0157]'))
    condition: "false"
    reason: Many visitors that are served need no reload, nor does one make slow answers faster. Who may not use the
      upstream's socket may not after a reload either, and no reload makes a way to it, nor a page that is missing.
      503 is what somebody had nginx say, for maintenance or to bound requests, or what its upstream says; where
      nginx can't reach that, it says 502 or 504. Of a 500 of its own it would log why. Whether there is a better certificate to be read is looked at by another.
  - name: it_answers_whatever_it_says
    type: command
    weight: weak
    when: has(service.health_url)
    argv: [curl, -s, -o, /dev/null, -m, "1", "${service.health_url}"]
    timeout: 3500ms
    reason: An nginx that is gone or hangs has to be restarted.
  - name: probe_configuration_is_valid
    type: command
    when: >-
      !incident.events.exists(e, e.message.matches('(?i)/(client_body|body|proxy|fastcgi|scgi|uwsgi|[a-z_]+_temp)/.*permission denied'))
    reason: The test gives its temporary directories back to its workers, which is a repair and no look.
    weight: weak
    argv: [nginx, -t, -q, -c, "${params.configuration}"]
    timeout: 3500ms
  - name: probe_master_process_runs
    type: process
    weight: weak
    match: { pid_file: "${params.pid_file}" }
    operation: count
    expect: result.count == 1
  - name: its_upstream_answers_and_nginx_can_take_it
    type: command
    argv: [find, /, -maxdepth, "0", -exec, tail, "--lines=3", "${params.error_log}", ";",
      "${has(service.upstream_url) ? [',', '-exec', 'curl', '-s', '-o', '/dev/null', '-m', '3', '-w', 'its status is %{http_code}', service.upstream_url, ';'] : []}"]
    expect_exit: [0, 1]
    expect: >-
      result.stdout.contains('upstream sent too big header') ? false :
      !has(service.upstream_url) ? null : result.stdout.matches('its status is [123]')
    timeout: 3500ms
    reason: Where the upstream itself is down, nginx is right to say so, and a reload makes no room for its header.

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
  - name: it_may_connect_to_its_upstream
    type: condition
    condition: >-
      !incident.events.exists(e, e.message.matches('(?i)connect[(][)] .*permission denied.* while connecting to upstream'))
    fail_action: escalate
    reason: Who may not use the upstream's socket may not after a reload either.
  - name: a_reload_can_change_what_it_says
    type: condition
    condition: >-
      !incident.events.exists(e, e.message.matches('it answers with HTTP status (40[34]|410|503)')) ||
      incident.events.exists(e, e.message.matches('(?i)(HTTP status 50[24]|while connecting to upstream|upstream timed out|exited on signal)'))
    fail_action: escalate
    reason: That is what somebody had nginx say, for maintenance or to bound requests, or what its upstream says; or
      the page is missing.
  - name: configuration_is_valid
    type: command
    argv: [nginx, -t, -q, -c, "${params.configuration}"]
    timeout_seconds: 20
    fail_action: escalate
    reason: nginx keeps the old configuration if the new one is wrong, but a person should know.
  - name: master_process_runs
    type: process
    match: { pid_file: "${params.pid_file}" }
    operation: count
    expect: result.count == 1
    fail_action: escalate
    reason: A reload does not start nginx.
  - name: what_it_complained_of
    type: command
    when: >-
      incident.events.exists(e, e.message.matches('(?i)(HTTP status 50[24]|upstream timed out|while connecting to upstream)'))
    argv: [tail, "--bytes=60000", "${params.error_log}"]
    timeout_seconds: 5
    fail_action: warn
  - name: upstreams_in_its_configuration
    type: command
    when: "checks.?what_it_complained_of.?stdout.orValue('').contains('upstream: ')"
    argv: [grep, -R, -h, -s, -o, "--exclude-dir=sites-available", -E, "^[^#]*(server|(proxy|fastcgi|uwsgi|scgi|grpc)_pass)[[:space:]]+[^;#{]+;", /etc/nginx, "${params.configuration}"]
    expect_exit: [0, 1, 2]
    timeout_seconds: 5
    fail_action: warn
  - name: their_names
    type: command
    when: checks.?upstreams_in_its_configuration.?stdout.orValue('') != ''
    argv: [awk, "${params.names_of_upstreams}", "${checks.upstreams_in_its_configuration.stdout}"]
    timeout_seconds: 5
    fail_action: warn
  - name: their_addresses_by_now
    type: command
    when: checks.?their_names.?stdout.orValue('').trim() != ''
    argv: [env, "--split-string=timeout 4 getent ahosts ${checks.their_names.stdout.trim()}"]
    expect_exit: [0, 2]
    timeout_seconds: 5
    fail_action: warn
  - name: refused_where_its_upstream_still_is
    type: command
    when: checks.?their_addresses_by_now.?stdout.orValue('') != ''
    argv: [awk, "${params.refused_where_it_is}", "${checks.what_it_complained_of.stdout}", "${checks.their_addresses_by_now.stdout}",
      "${checks.upstreams_in_its_configuration.stdout}"]
    timeout_seconds: 5
    fail_action: warn
  - name: an_upstream_that_has_not_moved_answers
    type: command
    when: checks.?refused_where_its_upstream_still_is.?stdout.orValue('').trim() != ''
    argv: [curl, --silent, --max-time, "2", --output, /dev/null, "http://${checks.refused_where_its_upstream_still_is.stdout.trim()}/"]
    expect_exit: [0, 1, 8, 52, 55, 56]
    timeout_seconds: 4
    fail_action: wait
    max_wait_seconds: 4
    reason: nginx asks where its upstream is, and gets no answer there. The upstream has to be mended, on its own host.
  - name: upstream_answers_when_asked_directly
    type: http_check
    when: has(service.upstream_url)
    url: ${service.upstream_url}
    timeout_seconds: 5
    fail_action: escalate
    reason: Where the upstream itself is down, nginx is right to say so.

steps:
  - name: reload_gracefully
    type: process
    match: { pid_file: "${params.pid_file}", limit: 1 }
    operation: signal
    signal: HUP
    grace: 0s
    fail_action: escalate

verification:
  - name: master_process_still_runs
    type: process
    match: { pid_file: "${params.pid_file}" }
    operation: count
    expect: result.count == 1
    hold: 2s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: no_emergency_in_its_log
    type: log_check
    when: has(service.log_path)
    path: ${service.log_path}
    pattern: "\\[emerg\\]"
    max_count: 0

no_rollback_reason: nginx keeps its running configuration if the one on disk is wrong.
