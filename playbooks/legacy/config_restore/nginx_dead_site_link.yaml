metadata:
  name: nginx_dead_site_link
  version: "2.0.0"
  ranked: false
  summary: Move links to removed sites out of `sites-enabled`, and start nginx.
  description: >
    nginx is down and does not start, since a site's file was removed and the link to it in sites-enabled was left:
    nginx.service has failed with result exit-code, its health check gets "connection refused", [emerg] open()
    "/etc/nginx/sites-enabled/example" failed (2: No such file or directory), configuration file test failed. Sets the
    links that lead nowhere aside, and starts nginx with the sites that are there.
  tags: [nginx, site, link, symlink, dangling, sites-enabled, start, missing]
  impact: change
  idempotent: true
  services: [nginx]
  not_when: [address already in use, permission denied, unknown directive]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
    events:
      - { kind: unit_failed, unit: nginx.service, result: exit-code }
      - { kind: health_check_failed, service: "*nginx*", cause: refused }
    logs:
      - "open\\(\\) \"/[^\"]*-enabled/[^\"]*\" failed .*no such file or directory"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://nginx.org/en/docs/ngx_core_module.html#include

parameters:
  configuration:
    type: text
    description: The main configuration file.
    from: service.nginx_conf
    default: /etc/nginx/nginx.conf
    pattern: /[A-Za-z0-9_./@-]+
  enabled:
    type: text
    description: The directory of links to the enabled sites.
    default: /etc/nginx/sites-enabled
    pattern: /etc/[A-Za-z0-9_./@-]+
  available:
    type: text
    description: The directory of the sites' files.
    default: /etc/nginx/sites-available
    pattern: /etc/[A-Za-z0-9_./@-]+

target:
  config_test: "${['nginx', '-t', '-q', '-c', params.configuration]}"

diagnose:
  - use: config_is_rejected
    with: { message: 'open\(\) "/etc/\S+" failed \(2: No such file' }
  - name: link_is_dangling
    type: inspect
    source: files
    path: ${params.enabled}/*
    where: item.type == 'link' && item.real_path == ''
    expect: result.count > 0
    measures: true
  - use: unit_failed_to_run

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_start_after_repair
  - use: config_is_settled
    with: { paths: "${[params.enabled, params.available]}" }
  - use: config_is_still_rejected
    with: { message: 'open\(\) "/etc/\S+" failed \(2: No such file' }
  - name: dangling
    type: inspect
    source: files
    path: ["${params.enabled}/*", "${params.available}/*"]
    where: item.type == 'link' && item.real_path == ''
    expect: >-
      result.count > 0 && result.items.all(link, link.directory == params.enabled &&
      link.target.dirname() in [params.available, '../' + params.available.basename()])
    fail_action: escalate
    reason: A file elsewhere may come back, for example when a file system is mounted.
  - name: sites
    type: inspect
    source: files
    path: ${params.enabled}/*
    where: item.real_path != ''
    select: item.real_path
    expect: result.count > 0
    fail_action: escalate
    reason: Starting nginx without any site would repair nothing.
  - name: site_was_not_renamed
    type: inspect
    source: files
    path: ${params.available}/*
    where: >-
      !(item.real_path in checks.sites.items) &&
      checks.dangling.items.exists(link, item.changed_seconds <= link.changed_seconds)
    select: item.path
    expect: result.count == 0
    fail_action: escalate
    reason: A file that is newer than the link and is not enabled may be the missing site.
  - { use: only_root_controls_path, with: { path: "${params.enabled}" } }

steps:
  - use: set_files_aside
    with: { directory: "${params.enabled}", files: "${checks.dangling.items.map(link, link.path)}" }

verification:
  - use: service_is_healthy
    fail_action: escalate
    reason: If the health check needs the removed site, the other sites should stay up.

rollback:
  - use: put_files_back
    with: { directory: "${params.enabled}", files: "${checks.dangling.items.map(link, link.path)}" }
