metadata:
  name: nginx_temp_owner_repair
  version: "2.0.0"
  summary: Return nginx's temporary directories to the user of its workers.
  description: >
    nginx may not write its temporary files: uploads, large requests and large answers end with 500 or are cut off,
    while pages and small requests work, and its log says open() "/var/lib/nginx/body/0000000033" failed (13: Permission
    denied), or the same of mkdir() and of client_temp, proxy, fastcgi or cache. Somebody changed the owner of these
    directories, by chown -R, a restore or a configuration run. Gives them back to the user of nginx's workers. Nothing
    is opened to others, deleted or restarted.
  tags: [nginx, upload, permissions, ownership, chown, temporary, "500"]
  impact: change
  idempotent: true
  services: [nginx]
  aliases: [openresty, tengine, angie]
  not_when: [no space left on device, read-only file system]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
      - { metric: log.errors, direction: above }
      - { metric: "nginx_*5xx*", direction: above }
    logs:
      - "(open|mkdir|rename|unlink)\\(\\) .*/[0-9<*>/]+\" failed .*permission denied"
      - "(open|mkdir|rename|unlink)\\(\\) .*/(client_body|body|proxy|fastcgi|scgi|uwsgi|[a-z_]*temp|\
        cache)/.* failed .*permission denied"
  max_route: execute
  scope: service
  max_duration: 10m
  proof: proven
  references:
    - https://nginx.org/en/docs/http/ngx_http_core_module.html#client_body_temp_path
    - https://nginx.org/en/docs/ngx_core_module.html#user

parameters:
  configuration:
    type: text
    description: The configuration file that names the user of the workers.
    from: service.nginx_conf
    default: /etc/nginx/nginx.conf
    pattern: "/[A-Za-z0-9_./@-]+"
  pid_file:
    type: text
    description: The master's PID file.
    from: service.pid_file
    default: /run/nginx.pid
    pattern: "/[A-Za-z0-9_./@-]+"
  directory:
    type: text
    description: The parent of nginx's temporary directories.
    from: service.nginx_temp_dir
    default: /var/lib/nginx
    pattern: "/(var|srv|opt|usr/local)/[A-Za-z0-9_.@-]+(/[A-Za-z0-9_.@-]+)*"
  names:
    type: text
    description: A regular expression for the paths of the temporary directories and their numbered contents.
    default: ".*/(client_body|body|proxy|fastcgi|scgi|uwsgi|[a-z_]+_temp|tmp)(/[0-9]+)*"

diagnose:
  - name: directory_is_closed_to_workers
    type: inspect
    measures: true
    source: files
    path: ${params.directory}/*
    depth: 4
    pattern: ^(${params.names})$
    where: item.type == 'directory' && (item.owner in ['root', string(item.uid)] || !item.permissions.startsWith('rwx'))
    first: 1
    expect: result.count > 0
    timeout: 3500ms
  - name: write_is_denied
    type: condition
    condition: >-
      incident.events.exists(e, e.message.contains(params.directory + '/') &&
      e.message.matches('(?i)[(][)] .*permission denied'))

pre_execution_checks:
  - use: severity_warrants_action
  - { use: nginx_worker_user, name: workers, with: { configuration: "${params.configuration}" } }
  - name: master
    type: process
    match: { pid_file: "${params.pid_file}" }
    expect: result.count == 1
    fail_action: escalate
  - name: workers_run_as_that_user
    type: inspect
    source: processes
    where: item.parent in checks.master.pids && item.owner == checks.workers.items[0]
    select: item.pid
    expect: result.count > 0
    fail_action: escalate
  - { use: tree_has_no_other_owner, with: { path: "${params.directory}", user: "${checks.workers.items[0]}" } }
  - name: closed
    type: inspect
    source: files
    path: ${params.directory}/*
    depth: 4
    pattern: ^(${params.names})$
    skip: "!(item.type == 'directory' || item.type == 'file' && item.links == 1)"
    where: item.owner != checks.workers.items[0] || item.type == 'directory' && !item.permissions.startsWith('rwx')
    select: item.path
    limit: 5000
    expect: result.count > 0

steps:
  - name: restore_owner
    type: file
    operation: owner
    path: ${checks.closed.items}
    owner: ${checks.workers.items[0]}
    limit: 5000
  - { name: allow_access, type: file, operation: mode, path: "${checks.closed.items}", mode: u+rwX, limit: 5000 }

verification:
  - use: user_access
    with: { user: "${checks.workers.items[0]}", path: "${checks.closed.items[0]}", test: -w }
    hold: 2s
  - use: service_is_healthy
