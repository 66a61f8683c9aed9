metadata:
  name: nginx_site_readable_again
  version: "2.0.0"
  summary: Make the static files of a site readable again after a deployment closed them to nginx.
  description: >
    nginx answers 403 Forbidden or 404 for pages that are there, since it may not read its own site any more: its error
    log says "/var/www/html/index.html" is forbidden (13: Permission denied), or open() of a page failed (13: Permission
    denied). A deployment with a strict umask, a copy or chmod closed the pages or their directory to the web server.
    Lets everybody on the host read again what the web server shows to everybody.
  tags: [nginx, "403", forbidden, permissions, umask, chmod, deployment]
  impact: change
  idempotent: true
  services: [nginx]
  aliases: [openresty, tengine, angie]
  not_when: [directory index is forbidden, access forbidden by rule]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    events: [{ kind: health_check_failed, status: [403, 404] }]
    logs:
      - "\" is forbidden .*permission denied"
      - "(open|stat)\\(\\) \"[^\"]*\" failed .*permission denied"
  max_route: execute
  scope: service
  max_duration: 5m
  proof: proven
  references:
    - https://nginx.org/en/docs/ngx_core_module.html#user

parameters:
  configuration:
    type: text
    description: The configuration file that names the user of the workers.
    from: service.nginx_conf
    default: /etc/nginx/nginx.conf
    pattern: "/[A-Za-z0-9_./@-]+"
  log:
    type: text
    description: The error log.
    from: service.log_path
    default: /var/log/nginx/error.log
    pattern: "/[A-Za-z0-9_./@-]+"
  shown:
    type: text
    description: A regular expression for the paths of static files, which hold no secrets.
    default: ".*[.](html?|css|js|mjs|map|svg|png|jpe?g|gif|webp|avif|ico|woff2?|ttf|eot|webmanifest|txt)"
  closed:
    type: text
    description: A regular expression for the paths to leave alone, besides hidden ones.
    default: ".*/([^/]*(private|secret|backup|internal)[^/]*|uploads?|data|storage|config|admin|logs?|te?mp|vendor)"

diagnose:
  - name: page_is_forbidden
    type: condition
    measures: true
    when: has(service.health_url)
    condition: facts.health.?status.orValue(0) in [403, 404]
    reason: With `try_files`, nginx returns 404 for a page that it cannot read.
  - name: page_is_denied
    type: command
    argv: [tail, --lines=20, --, "${params.log}"]
    expect_exit: [0, 1]
    expect: result.stdout.matches('"/(var/www|srv)/[^"]*" (is forbidden|failed) [(]13:')

pre_execution_checks:
  - use: severity_warrants_action
  - { name: has_health_url, type: condition, condition: has(service.health_url), fail_action: escalate }
  - name: no_deployment_is_running
    type: process
    match: { cmdline: "^([^ ]*/)?(rsync|tar|cp|mv|git|unzip|scp|sftp-server|chmod|chown)( |$)" }
    expect: result.count == 0
    fail_action: wait
    max_wait: 20s
  - name: request_page
    type: command
    argv: [curl, -so, /dev/null, -m3, -w, "%{http_code}", --referer, "hale-${incident.id}", "${service.health_url}"]
    expect: result.stdout in ['403', '404']
    reason: The referrer tells this request from those of other clients, who could ask for any path.
  - name: denied
    type: inspect
    source: lines
    path: ${params.log}
    tail: 16384
    pattern: '" (is forbidden|failed) \(13: .*, referrer: "hale-${incident.id}"'
    sort: 0 - item.number
    select: item.text.capture('^[^"]*"(/[\\w.@/-]*\\w)/?"')
    first: 1
    expect: result.count == 1 && result.items[0] != ''
    fail_action: escalate
  # nginx names its first index file, which need not exist. The directory then stands in for it.
  - name: page
    type: inspect
    source: files
    path: ${[checks.denied.items[0], checks.denied.items[0].dirname()]}
    sort: 0 - size(item.path)
    select: item.real_path
    expect: result.items[0].matches('^/(var/www|srv)/') && !result.items[0].contains('/.')
    fail_action: escalate
  - { use: nginx_worker_user, name: workers, with: { configuration: "${params.configuration}" } }
  - use: user_access
    with: { user: "${checks.workers.items[0]}", path: "${checks.page.items[0]}", allowed: false }
  - name: top
    type: inspect
    source: files
    path: [/var/www, /srv/*]
    depth: 24
    skip: "!(checks.page.items[0] + '/').startsWith(item.path + '/')"
    where: "item.mode.matches(item.type == 'directory' ? '[0246]$' : '[0-3]$')"
    sort: item.depth
    first: 1
    expect: result.count == 1 && result.items[0].permissions.startsWith('r')
    fail_action: escalate
    reason: This is the outermost closed part of the page's path. If even its owner cannot read it, it was withdrawn.
  - name: recently_closed
    type: inspect
    source: files
    path: ${[checks.top.items[0].path]}
    depth: 24
    skip: >-
      item.uid != checks.top.items[0].uid || !item.permissions.matches('^r.{6}-') ||
      item.path.matches('(?i)/[.]|/node_modules$|^(' + params.closed + ')$')
    where: >-
      item.changed_seconds < 3600 && (item.type == 'directory' ? item.mode.matches('[0-4]$') :
      item.links == 1 && item.mode.matches('[01]$') && item.path.matches('(?i)^(' + params.shown + ')$'))
    select: item.path
    expect: checks.top.items[0].path in result.items
    fail_action: escalate

steps:
  - { name: allow_reading, type: file, operation: mode, path: "${checks.recently_closed.items}", mode: "u+X,o+rX" }

verification:
  - { name: page_is_served, type: http_check, url: "${service.health_url}", timeout: 5s, retries: 5, hold: 2s }
