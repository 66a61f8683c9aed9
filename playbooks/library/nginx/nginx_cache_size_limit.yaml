metadata:
  name: nginx_cache_size_limit
  version: "2.0.0"
  summary: Limit an nginx cache that fills its disk to 70 % of its size, and reload nginx.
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
    description: The directory that uses the most space.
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
    description: The master process's PID file.
    default: /run/nginx.pid
    pattern: "/[A-Za-z0-9_./@-]+"

diagnose:
  - name: largest_is_unlimited_cache
    type: inspect
    source: lines
    path: ${params.configuration}
    depth: 3
    pattern: '^\s*[a-z]+_cache_path\s+(/\S+)\s.*;\s*$'
    where: (params.largest + '/').startsWith(item.groups[0] + '/') && !item.text.matches('(max_size|min_free)=')
    select: item.path
    expect: result.count == 1
  - name: nginx_runs
    type: process
    weight: weak
    match: { pid_file: "${params.pid_file}" }
    expect: result.count == 1

pre_execution_checks:
  - use: severity_warrants_action
  - name: cache
    type: inspect
    source: lines
    path: ${params.configuration}
    depth: 3
    pattern: '^\s*[a-z]+_cache_path\s+(/[\w.@/-]+)\s.*;\s*$'
    where: (params.largest + '/').startsWith(item.groups[0] + '/') && !item.text.matches('(max_size|min_free)=')
    select: "{'file': item.path, 'directory': item.groups[0]}"
    expect: result.count == 1
    reason: Exactly one line must define the cache, without a limit.
  - name: usage
    type: file
    path: ${checks.cache.items[0].directory}/**
    limit: 1000000
    expect: result.size_bytes > 16 * 1024 * 1024
    timeout: 60s
    fail_action: escalate
    reason: A small cache does not explain a full disk.
  - name: config_is_valid
    type: service
    operation: test_config
    argv: [nginx, -t, -q]
    fail_action: escalate
  - name: master_runs
    type: process
    match: { pid_file: "${params.pid_file}" }
    expect: result.count == 1
    fail_action: escalate

steps:
  - name: set_max_size
    type: file
    operation: replace
    path: ${checks.cache.items[0].file}
    pattern: '^([ \t]*[a-z]+_cache_path\s+${checks.cache.items[0].directory.quoteRegex()}\s[^;]*);'
    replacement: '\1 max_size=${int(double(checks.usage.size_bytes) * 0.7 / 1048576.0)}m;'
    validate: [nginx, -t, -q]
  - name: reload
    type: process
    operation: signal
    signal: HUP
    grace: 0s
    match: { pid_file: "${params.pid_file}" }

verification:
  - name: master_still_runs
    type: process
    match: { pid_file: "${params.pid_file}" }
    expect: result.count == 1
    hold: 2s
  - name: disk_has_room
    type: file
    path: ${checks.cache.items[0].directory}/*
    expect: result.used_percent < 90.0
    retries: 30
    hold: 2s
    fail_action: escalate
    reason: Something else fills the disk too. Removing the limit would make that worse.

rollback:
  - name: reload_old_config
    type: process
    operation: signal
    signal: HUP
    grace: 0s
    match: { pid_file: "${params.pid_file}" }
