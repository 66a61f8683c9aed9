metadata:
  name: nginx_site_copy_aside
  version: "2.0.0"
  ranked: false
  summary: Move backup copies of sites out of `sites-enabled`, and start nginx.
  description: >
    nginx is down and does not start, since a copy of a site's file was left beside it in sites-enabled, where nginx
    reads every file whatever its name: nginx.service has failed with result exit-code, its health check gets
    "connection refused", [emerg] a duplicate default server for 0.0.0.0:80 in /etc/nginx/sites-enabled/example.bak,
    duplicate upstream, "duplicate listen options", a zone "is already bound". Somebody saved the file before an edit,
    or renamed a site to put it out of use. Sets such copies aside, and starts nginx with the sites themselves.
  tags: [nginx, site, copy, backup, duplicate, sites-enabled, start]
  impact: change
  idempotent: true
  services: [nginx]
  not_when: [address already in use, permission denied]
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
      - "duplicate (default server|upstream|listen options|zone).* in /[^ ]*-enabled/"
      - "\\[emerg\\].* in /[^ ]*-enabled/[^ ]*([.](bak|old|orig|save|backup|copy|disabled|off)|~)"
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
    description: The directory in which nginx reads every file.
    default: /etc/nginx/sites-enabled
    pattern: /etc/[A-Za-z0-9_./@-]+
  ending:
    type: text
    description: A regular expression for the endings that mark a copy or a disabled site.
    default: ([.](bak|old|orig|save|backup|copy|dpkg-old|dpkg-dist|ucf-old|disabled|off)[0-9._-]*|~)
  without_original: { obsolete: true }

target:
  config_test: "${['nginx', '-t', '-q', '-c', params.configuration]}"

diagnose:
  - use: config_is_rejected
    with: { message: "${' in ' + params.enabled + '/[^/ ]+' + params.ending + ':[0-9]+'}" }
  - use: unit_failed_to_run

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_start_after_repair
  - use: config_is_settled
    with: { paths: "${[params.enabled]}" }
  - use: config_is_still_rejected
    with: { message: "${' in ' + params.enabled + '/[^/ ]+' + params.ending + ':[0-9]+'}" }
  - { name: sites, type: inspect, source: files, path: "${params.enabled}/*", select: item.path }
  - name: copies
    type: inspect
    source: files
    path: ${params.enabled}/*
    pattern: ${params.ending}$
    where: item.type != 'directory'
    select: item.path
    expect: result.count > 0
    fail_action: escalate
  - name: each_copy_has_an_original
    type: inspect
    source: list
    items: ${checks.copies.items}
    where: >-
      !item.matches('[.](disabled|off)[0-9._-]*$') &&
      !(item.capture('^(.+?)' + params.ending + '$') in checks.sites.items)
    expect: result.count == 0
    fail_action: escalate
    reason: A copy without its original may be the site itself.
  - { use: only_root_controls_path, with: { path: "${params.enabled}" } }

steps:
  - use: set_files_aside
    with: { directory: "${params.enabled}", files: "${checks.copies.items}" }

verification:
  - use: service_is_healthy
    fail_action: escalate
    reason: The other sites should stay up, and nginx cannot start with the copies.

rollback:
  - use: put_files_back
    with: { directory: "${params.enabled}", files: "${checks.copies.items}" }
