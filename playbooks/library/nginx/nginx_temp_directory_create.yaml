metadata:
  name: nginx_temp_directory_create
  version: "1.0.0"
  description: >
    The directory in which nginx keeps its temporary files or its cache is gone: nginx does not start any more, with
    [emerg] mkdir() "/var/lib/nginx/body" failed (2: No such file or directory), configuration file test failed, or it
    runs and uploads end with 500, since open() "/var/lib/nginx/body/0000000033" failed (2: No such file or directory).
    A clean-up removed it, or somebody moved it away. Makes the directory again, lets nginx fill it, and starts nginx
    if it is down.
  tags: [nginx, temporary, cache, directory, upload, start, missing]
  impact: change
  idempotent: true
  services: [nginx]
  aliases: [openresty, tengine, angie]
  not_when:
    - permission denied
    - no space left on device
    - read-only file system
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "mkdir\\(\\) \"/[^\"]*\" failed .*no such file or directory"
      - "(open|mkdir|rename)\\(\\) .*/(client_body|body|proxy|fastcgi|scgi|uwsgi|[a-z_]*temp|cache)/.* failed .*no such file or directory"
  max_route: execute
  scope: service
  max_duration: 5m
  proof: proven
  references:
    - https://nginx.org/en/docs/http/ngx_http_core_module.html#client_body_temp_path
    - https://nginx.org/en/docs/http/ngx_http_proxy_module.html#proxy_cache_path

parameters:
  configuration:
    type: text
    description: The configuration file, which names the directories.
    from: service.nginx_conf
    default: /etc/nginx/nginx.conf
    pattern: "/[A-Za-z0-9_./@-]+"
  log:
    type: text
    description: The error log, which names the directory that is missing.
    from: service.log_path
    default: /var/log/nginx/error.log
    pattern: "/[A-Za-z0-9_./@-]+"

# `nginx -t` makes the directories that the configuration names and gives them to the workers. It can't make what they lie in.
diagnose:
  - name: it_misses_a_directory_of_its_own
    type: command
    argv: [tail, "--lines=20", "${params.log}"]
    expect_exit: [0, 1]
    expect: >-
      result.stdout.matches('mkdir[(][)] "/[^"]*" failed [(]2: |[a-z]+[(][)] "/[^"]*/(client_body|body|proxy|fastcgi|scgi|uwsgi|[a-z_]+_temp)/[0-9/]+" failed [(]2: ') ||
      incident.events.exists(e, e.message.matches('(?i)mkdir[(][)] "/[^"]*" failed .*no such file'))
    timeout: 3500ms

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
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run.
  - name: what_it_says
    type: command
    argv: [nginx, -t, -q, -c, "${params.configuration}"]
    expect_exit: [0, 1]
    expect: "result.exit == 0 || result.stderr.matches('mkdir[(][)] \"/[^\"]*\" failed [(]2: ')"
    timeout_seconds: 20
    fail_action: escalate
    reason: Where its configuration is wrong, a person has to look at it.
  - name: directory_that_is_missing
    type: command
    when: checks.what_it_says.exit != 0
    argv: [expr, "${checks.what_it_says.stderr.trim()}", ":", '.*mkdir() "\(/[A-Za-z0-9_./@-]*\)/[A-Za-z0-9_.@-]*/*" failed (2: ']
    expect: >-
      result.stdout.trim().matches('^/(var/(lib|cache|tmp|spool)|srv|opt|data|usr/local|usr/share)(/[A-Za-z0-9_@-][A-Za-z0-9_.@-]*)+$')
    timeout_seconds: 5
    fail_action: escalate
  - name: neither_directory_nor_link_is_there
    type: command
    when: checks.what_it_says.exit != 0
    argv: [find, "${checks.directory_that_is_missing.stdout.trim()}", -maxdepth, "0"]
    expect_exit: 1
    timeout_seconds: 10
    fail_action: escalate
    reason: A link leads to a disk that may only be missing.
  - name: no_file_system_is_missing_there
    type: command
    when: checks.what_it_says.exit != 0
    argv: [awk, -v, "path=${checks.directory_that_is_missing.stdout.trim()}", "NR == FNR { up[$2]; next } $1 !~ /^#/ && $2 ~ /^\\/./ && !($2 in up) && index(path \"/\", $2 \"/\") == 1", /proc/1/mounts, /etc/fstab]
    expect: result.stdout.trim() == ''
    timeout_seconds: 5
    fail_action: escalate
    reason: What belongs on a disk of its own must not fill the one beneath.

steps:
  - name: make_it
    type: command
    when: checks.what_it_says.exit != 0
    argv: [mkdir, --mode=0755, --, "${checks.directory_that_is_missing.stdout.trim()}"]
    timeout_seconds: 10
    fail_action: escalate
    reason: If what it lies in is missing as well, more is gone than this directory.
  - name: have_nginx_make_those_it_names
    type: command
    argv: [nginx, -t, -q, -c, "${params.configuration}"]
    timeout_seconds: 20
    fail_action: escalate
    reason: Its own test makes them and gives them to its workers, which go on without a restart.
  - name: start_it
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: start
    expect_state: active
    timeout_seconds: 60
    fail_action: escalate
    reason: One that runs is left as it is.

verification:
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 2s
  - name: it_runs
    type: process
    match: { name: nginx, limit: 1000 }
    operation: count
    expect: result.count >= 1
    retries: 10
    retry_delay: 500ms
    hold: 2s

no_rollback_reason: Empty directories, which nginx' configuration names, do no harm.
