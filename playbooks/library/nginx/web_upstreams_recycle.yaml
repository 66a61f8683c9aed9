metadata:
  name: web_upstreams_recycle
  version: "1.1.0"
  description: >
    A load balancer or proxy answers with 503 Service Unavailable, 502 or 504 Gateway Timeout because all the
    instances of the application behind it on this host hang at once: "backend has no server available", every
    server is DOWN for "Layer7 timeout", "upstream timed out", "no live upstreams". The proxy itself is well and is
    left alone: restarts those units behind it that take connections and answer none.
  tags: [haproxy, nginx, backend, instances, upstream, timeout, "503", "504"]
  impact: routine
  idempotent: true
  proof: proven
  services: [haproxy, nginx]
  not_when:
    - the servers run on another host
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: check.state, direction: above }
      - { metric: "haproxy_*up*", direction: below }
    logs:
      - "health check .* fails: no answer within"
      - "Server \\S+ is DOWN, reason: Layer[67] timeout"
      - "(backend|proxy) .*has no server available"
      - "upstream timed out"
      - "no live upstreams while connecting to upstream"
      - "it answers with HTTP status 50[234]"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://docs.haproxy.org/2.6/configuration.html#5.2
    - https://nginx.org/en/docs/http/ngx_http_upstream_module.html

parameters:
  configuration:
    type: text
    description: Where the proxy's configuration lies.
    from: "service.software == 'haproxy' ? '/etc/haproxy' : '/etc/nginx'"
    default: /etc/nginx
    pattern: "/etc/[A-Za-z0-9_./@-]+"
  its_servers:
    type: text
    description: An awk program that prints the servers of this host that a configuration names, as curl reads them.
    default: >-
      { sub(/#.*/, ""); line = $0 } line !~ /(^|[ \t{;])(server|server-template|proxy_pass)[ \t]/ || line ~ /listen/ { next }
      { while (match(line, /(127[.][0-9.]+|localhost):[0-9]+/)) { at = substr(line, RSTART, RLENGTH);
      line = substr(line, RSTART + RLENGTH); if (!(at in told)) { told[at] = 1; print "url = http://" at "/\noutput = /dev/null" } } }
  who_listens:
    type: text
    description: The same, of those ports that somebody listens at, which it reads from the kernel's tables first.
    default: >-
      FILENAME ~ /^[/]proc/ { if ($4 == "0A") { sub(/.*:/, "", $2); open[$2] = 1 } next }
      { sub(/#.*/, ""); line = $0 } line !~ /(^|[ \t{;])(server|server-template|proxy_pass)[ \t]/ || line ~ /listen/ { next }
      { while (match(line, /(127[.][0-9.]+|localhost):[0-9]+/)) { at = substr(line, RSTART, RLENGTH);
      line = substr(line, RSTART + RLENGTH); sub(/.*:/, "", at); if (sprintf("%04X", at) in open) print at } }
  units_that_hang:
    type: text
    description: >-
      An awk program that prints the units behind the servers that took a connection, or have too many waiting, and did not answer, unless one of them
      keeps data, is held by a debugger, or waits for another host. It is told processes, ports that are listened at and
      connections, and reads what came of asking the servers.
    default: >-
      function pids(line, of, n) { n = 0; while (match(line, /pid=[0-9]+/)) { of[++n] = substr(line, RSTART + 4, RLENGTH - 4);
      line = substr(line, RSTART + RLENGTH) } return n }
      function port(address) { sub(/.*:/, "", address); return address }
      function of(line, what) { return match(line, " " what ":[0-9]+") ? substr(line, RSTART + length(what) + 2, RLENGTH - length(what) - 2) + 0 : 0 }
      BEGIN { n = split(ARGV[1], line, "\n"); for (i = 1; i <= n; i++) { split(line[i], f, " "); stat[f[1]] = f[2]; unit[f[1]] = f[3] }
      n = split(ARGV[2], line, "\n"); for (i = 1; i <= n; i++) { split(line[i], f, " "); at = port(f[4]); m = pids(line[i], p);
      for (k = 1; k <= m; k++) { u = unit[p[k]]; behind[at] = u; its[at, u] = 1; if (stat[p[k]] ~ /^t/) leave = 1 }
      if (f[2] >= f[3] + 0) full[at] = 1;
      if (line[i] ~ /"(postgres|mysqld|mariadbd|redis-server|valkey-server|mongod|beam.smp|memcached|nats-server|influxd|etcd)"/) keeps[at] = 1 }
      n = split(ARGV[3], line, "\n"); for (i = 1; i <= n; i++) { split(line[i], f, " "); if (f[5] ~ /^(127[.]|\[::1\])/) continue;
      m = pids(line[i], p); for (k = 1; k <= m; k++) if (!((port(f[4]), unit[p[k]]) in its) && (f[1] ~ /SYN/ ||
      of(line[i], "lastsnd") >= 900 && of(line[i], "bytes_sent") && of(line[i], "data_segs_out") <= 20 + 10 * of(line[i], "data_segs_in") &&
      (!of(line[i], "bytes_received") || of(line[i], "lastrcv") > of(line[i], "lastsnd") + 100))) waits[unit[p[k]]] = 1 }
      ARGC = 1 }
      $1 == 28 { at = $3; sub(/\/$/, "", at); at = port(at); u = behind[at]; if ($2 == 0 && !(at in full) || at in keeps || u in waits || u !~ /^[A-Za-z0-9_.@:-]+[.]service$/ ||
      u ~ /^(user@|docker|containerd|podman|supervisor|pm2|nginx|haproxy|varnish|envoy|squid|traefik|caddy|vault|consul|minio|elasticsearch|opensearch|solr|kafka|cassandra|clickhouse|neo4j|rsyslog|carbon|logstash)/)
      leave = 1; else if (!(u in hangs)) { hangs[u] = 1; order[++count] = u } }
      END { if (!leave) for (i = 1; i <= count; i++) print order[i] }

diagnose:
  - name: several_may_be_behind_it
    type: condition
    condition: >-
      !has(service.upstream_unit) && !has(service.upstream_url) &&
      (!incident.events.exists(e, e.message.matches('Server [^ ]+ (is going DOWN for|enters) maintenance')) ||
      incident.events.exists(e, e.message.matches('(?i)(Server [^ ]+ is DOWN, reason|layer[67] timeout|no answer within|timed out)')))
    reason: Servers that somebody has put into maintenance are well, and a restart does not bring them back.
  - name: they_run_here_and_are_too_slow
    type: command
    argv: [find, -L, "${params.configuration}", -type, f, "!", -path, "*/sites-available/*",
      -exec, awk, "${params.who_listens}", /proc/net/tcp, /proc/net/tcp6, "{}", +]
    expect_exit: [0, 1]
    expect: >-
      result.stdout == '' ? false :
      incident.events.exists(e, e.message.matches('(?i)(layer[67] timeout|timed out|HTTP status 504|no answer within)')) ? true : null
    reason: Servers that are gone have units that failed, and those are started again.
  - name: the_proxy_itself_answers
    type: command
    when: has(service.health_url)
    argv: [curl, -s, --http1.1, -H, "Host:", -o, /dev/null, -m, "1", -w, "%{http_code} ", "${service.health_url}",
      --next, -s, -o, /dev/null, -m, "1", -w, "%{http_code}", "${service.health_url}"]
    expect_exit: [0, 28, 52, 55, 56]
    expect: >-
      result.stdout.matches('^([45][0-9][0-9] (000|50[234])|000 50[234])$') || result.stdout.matches(' [23][0-9][0-9]$') &&
      incident.events.exists(e, e.message.matches('^health check .* fails: ')) &&
      incident.events.exists(e, e.message.matches('Server [^ ]+ is DOWN, reason: Layer[67] timeout'))
    timeout: 3500ms
    reason: A proxy that says what is wrong with its servers is alive, and so is an nginx that refuses a request without
      a host at once, while a page takes long. So is one that serves this page, while the servers of another hang.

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
  - name: servers_of_this_host
    type: command
    argv: [find, -L, "${params.configuration}", -type, f, "!", -path, "*/sites-available/*", -exec, awk, "${params.its_servers}", "{}", +]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    timeout_seconds: 5
    fail_action: escalate
  - name: what_they_answer
    type: command
    argv: [curl, --silent, --parallel, --max-time, "2", --write-out, "%{exitcode} %{time_connect} %{url}\n", --config, "-"]
    stdin: ${checks.servers_of_this_host.stdout}
    expect_exit: [0, 1, 7, 18, 28, 52, 55, 56]
    expect: "result.stdout.matches('(?m)^28 ')"
    timeout_seconds: 10
    fail_action: escalate
    reason: None of them hangs now.
  - name: processes
    type: command
    argv: [ps, -e, -o, "pid=,stat=,unit:200="]
    timeout_seconds: 5
    fail_action: escalate
  - name: ports
    type: command
    argv: [ss, --tcp, --listening, --numeric, --processes, --no-header]
    timeout_seconds: 5
    fail_action: escalate
  - name: connections
    type: command
    argv: [ss, --tcp, --numeric, --processes, --info, --oneline, --no-header, state, connected, not, dst, "127.0.0.0/8"]
    timeout_seconds: 5
    fail_action: escalate
  - name: which_of_them_hang
    type: command
    argv: [awk, "${params.units_that_hang}", "${checks.processes.stdout}", "${checks.ports.stdout}", "${checks.connections.stdout}"]
    stdin: ${checks.what_they_answer.stdout}
    expect: result.stdout != ''
    timeout_seconds: 5
    fail_action: escalate
    reason: One of them keeps data, is looked into by somebody, waits for another host, or is no unit of its own.
  - name: no_copy_is_being_made
    type: process
    match: { cmdline: "^([^ ]*/)?((cp|mv|rclone|tar|bsdtar|cpio|dd|ddrescue|restic|borg|criu|lvcreate|xfsdump)( |$)|rsync -?[^-])" }
    operation: count
    expect: result.count == 0
    fail_action: escalate
    reason: Whoever copies their files may have stopped them for that.

steps:
  - name: restart_them_one_by_one
    type: command
    argv: [xargs, --no-run-if-empty, --max-args=1, systemctl, restart, --]
    stdin: ${checks.which_of_them_hang.stdout}
    timeout_seconds: 150
    fail_action: escalate

verification:
  - name: they_answer
    type: command
    argv: [curl, --silent, --parallel, --max-time, "2", --write-out, "%{exitcode} %{time_connect} %{url}\n", --config, "-"]
    stdin: ${checks.servers_of_this_host.stdout}
    expect_exit: [0, 1, 7, 18, 28, 52, 55, 56]
    expect: "!result.stdout.matches('(?m)^(7|28) ')"
    timeout_seconds: 10
    retries: 20
    retry_delay: 500ms
  - name: the_proxy_serves_pages
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 40
    retry_delay: 500ms
    hold: 2s
  - name: the_health_check_is_content
    type: metric_check
    when: "incident.metric == 'health.up' && has(incident.labels.check)"
    series: health.up{check="${incident.labels.check}"}
    condition: value == 1.0
    max_age: 10m
    retries: 60
    retry_delay: 1s
    reason: A proxy takes its servers back only after it has found them well several times.

no_rollback_reason: A restart can't be undone; if they do not come back, a person is told.
