metadata:
  name: nginx_temp_directory_create
  version: "2.0.0"
  summary: Recreate the temporary or cache directories of nginx, and start it if it is down.
  description: >
    The directory in which nginx keeps its temporary files or its cache is gone: nginx does not start any more, with
    [emerg] mkdir() "/var/lib/nginx/body" failed (2: No such file or directory), configuration file test failed, or it
    runs and uploads end with 500, since open() "/var/lib/nginx/body/0000000033" failed (2: No such file or
    directory). A clean-up removed it, or somebody moved it away. Makes the directory again, lets nginx fill it, and
    starts nginx if it is down.
  tags: [nginx, temporary, cache, directory, upload, start, missing]
  impact: change
  idempotent: true
  services: [nginx]
  aliases: [openresty, tengine, angie]
  not_when: [permission denied, no space left on device, read-only file system]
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
    description: The configuration file.
    from: service.nginx_conf
    default: /etc/nginx/nginx.conf
    pattern: "/[A-Za-z0-9_./@-]+"
  log:
    type: text
    description: The error log.
    from: service.log_path
    default: /var/log/nginx/error.log
    pattern: "/[A-Za-z0-9_./@-]+"

diagnose:
  - name: log_names_missing_directory
    type: inspect
    source: lines
    path: ${params.log}
    tail: 4KiB
    pattern: '(mkdir\(\) "/[^"]*|\(\) "/[^"]*/(\w*body|proxy|fastcgi|scgi|uwsgi|\w+_temp)/[\d/]+)" failed \(2: '
    select: item.number
    expect: result.count > 0 || incident.events.exists(e, e.message.matches('(?i)mkdir[(][)] .* failed .*no such file'))

pre_execution_checks:
  - use: severity_warrants_action
  - name: may_start
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_start
    fail_action: escalate
  # The test creates the directories that the configuration names, but not their parents.
  - name: config_test
    type: service
    operation: test_config
    argv: [nginx, -t, -q, -c, "${params.configuration}"]
    expect: result.tested
  - name: parent
    type: value
    values:
      path: checks.config_test.output.capture('mkdir[(][)] "(/[^"]+)/[^/"]+/*" failed [(]2:')
    expect: >-
      checks.config_test.valid ||
      result.path.matches('^/(var/(lib|cache|tmp|spool)|srv|opt|data|usr/(local|share))/')
    fail_action: escalate
    reason: The configuration has another error, or the directory is in an unusual place.
  - { use: directory_is_missing, when: "!checks.config_test.valid", with: { path: "${checks.parent.path}" } }
  - { use: path_is_mounted, when: "!checks.config_test.valid", with: { path: "${checks.parent.path}" } }

steps:
  - name: create_parent
    type: file
    operation: directory
    when: "!checks.config_test.valid"
    path: "${checks.parent.path}"
  - name: create_directories
    type: service
    operation: test_config
    argv: [nginx, -t, -q, -c, "${params.configuration}"]
    reason: The test gives them to the workers, which need no restart.
  - { name: start, type: service, operation: start, when: has(service.unit), timeout: 60s }

verification:
  - use: service_is_healthy
  - { name: nginx_is_running, type: process, match: { name: nginx }, expect: result.count > 0, retries: 10 }

no_rollback_reason: The empty directories that nginx creates stay, because it creates them at every start.
