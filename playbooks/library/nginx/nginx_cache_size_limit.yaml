metadata:
  name: nginx_cache_size_limit
  version: "1.0.1"
  description: >
    The cache of nginx fills its disk: proxy_cache_path or fastcgi_cache_path has no max_size, cached
    responses take all the room below /var/cache/nginx, "pwritev() failed (28: No space left on
    device) while reading upstream" is logged, and responses break off in the middle. Gives the cache
    a max_size below what it takes now and reloads nginx, which then drops what was asked for least
    lately.
  tags: [disk, nginx, cache, proxy_cache_path, max_size]
  impact: change
  idempotent: true
  services: []
  not_when:
    - logs, uploads, databases or backups fill the disk
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: disk.directory_bytes, direction: above }
      - { metric: "node_filesystem_avail_bytes*", direction: below }
    logs:
      - "B under /\\S*(nginx|(proxy|fastcgi|uwsgi|scgi)[_-]?cache)"
      - "pwritev?\\(\\) .*(no space left on device|has written only).* while reading upstream"
  max_route: execute
  proof: proven
  scope: host
  max_duration: 5m
  references:
    - https://nginx.org/en/docs/http/ngx_http_proxy_module.html#proxy_cache_path

parameters:
  largest:
    type: text
    description: What takes the most of the disk.
    from: incident.top_consumers[0].name
    default: /none
    pattern: "/[A-Za-z0-9_.@/-]+"
  configuration:
    type: text
    description: The directory of nginx's configuration.
    default: /etc/nginx
    pattern: "/[A-Za-z0-9_./@-]+"
  pid_file:
    type: text
    description: The file that holds the master process's pid.
    default: /run/nginx.pid
    pattern: "/[A-Za-z0-9_./@-]+"

diagnose:
  - name: the_largest_is_a_cache_without_a_size
    type: command
    argv:
      - find
      - ${params.configuration}
      - -type
      - f
      - "!"
      - -name
      - "*.hale"
      - -exec
      - awk
      - -v
      - largest=${params.largest}/
      - '/^[ \t]*(proxy|fastcgi|uwsgi|scgi)_cache_path[ \t].*;[ \t]*$/ && !/(max_size|min_free)=/ && index(largest, $2 "/") == 1 { print $2 }'
      - "{}"
      - +
    expect: result.stdout.matches('^/[A-Za-z0-9_.@/-]+$')
  - name: probe_master_process_runs
    type: process
    weight: weak
    match: { pid_file: "${params.pid_file}" }
    operation: count
    expect: result.count == 1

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
    condition: "incident.severity in ['warning', 'critical']"
  - name: which_cache_it_is
    type: command
    argv:
      - find
      - ${params.configuration}
      - -type
      - f
      - "!"
      - -name
      - "*.hale"
      - -exec
      - awk
      - -v
      - largest=${params.largest}/
      - '/^[ \t]*(proxy|fastcgi|uwsgi|scgi)_cache_path[ \t].*;[ \t]*$/ && !/(max_size|min_free)=/ && index(largest, $2 "/") == 1 { print $2 }'
      - "{}"
      - +
    expect: result.stdout.matches('^/[A-Za-z0-9_.@/-]+$')
    reason: Where it has a size by now, or stands in several files, this is not for a playbook.
  - name: where_it_is_configured
    type: command
    argv: [grep, -rlE, "--exclude=*.hale", "^[[:space:]]*[a-z]+_cache_path[[:space:]]+${checks.which_cache_it_is.stdout}[[:space:]]", "${params.configuration}"]
    expect: result.stdout.matches('^/[A-Za-z0-9_.@/-]+$')
    fail_action: escalate
  - name: how_much_it_takes
    type: file
    path: ${checks.which_cache_it_is.stdout}/**
    operation: stat
    limit: 1000000
    timeout: 60s
    expect: result.size_bytes > 16777216
    fail_action: escalate
    reason: A small cache fills no disk.
  - name: configuration_is_valid
    type: command
    argv: [nginx, -t, -q]
    timeout_seconds: 20
    fail_action: escalate
  - name: master_process_runs
    type: process
    match: { pid_file: "${params.pid_file}" }
    operation: count
    expect: result.count == 1
    fail_action: escalate

steps:
  - name: keep_a_copy
    type: command
    argv: [cp, -p, --, "${checks.where_it_is_configured.stdout}", "${params.configuration}/before_cache_size.hale"]
    timeout_seconds: 10
    fail_action: escalate
    reason: Not beside the file, where nginx may read it as well.
  - name: give_it_a_size
    type: command
    argv:
      - sed
      - -i
      - -E
      - "s#^([[:space:]]*[a-z]+_cache_path[[:space:]]+${checks.which_cache_it_is.stdout}[[:space:]][^;]*);#\\1 max_size=${int(double(checks.how_much_it_takes.size_bytes) * 0.7 / 1048576.0)}m;#"
      - ${checks.where_it_is_configured.stdout}
    timeout_seconds: 10
  - name: test_the_configuration
    type: command
    argv: [nginx, -t, -q]
    timeout_seconds: 20
  - name: reload_gracefully
    type: process
    match: { pid_file: "${params.pid_file}", limit: 1 }
    operation: signal
    signal: HUP
    grace: 0s

verification:
  - name: disk_has_room
    type: file
    path: ${checks.which_cache_it_is.stdout}/*
    operation: stat
    expect: result.used_percent < 90.0
    retries: 30
    retry_delay: 1s
    hold: 2s
    fail_action: escalate
    reason: If it is still full, something else fills it.
  - name: master_process_still_runs
    type: process
    match: { pid_file: "${params.pid_file}" }
    operation: count
    expect: result.count == 1
    hold: 2s

rollback:
  - name: put_the_copy_back
    type: command
    argv: [cp, -p, --, "${params.configuration}/before_cache_size.hale", "${checks.where_it_is_configured.stdout}"]
    undoes: give_it_a_size
    timeout_seconds: 10
  - name: load_what_was_before
    type: process
    match: { pid_file: "${params.pid_file}", limit: 1 }
    operation: signal
    signal: HUP
    grace: 0s
    undoes: give_it_a_size
