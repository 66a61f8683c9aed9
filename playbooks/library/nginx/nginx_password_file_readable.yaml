metadata:
  name: nginx_password_file_readable
  version: "2.0.0"
  alias_of: dns_zone_file_readable
  replace_diagnose: true
  summary: Let the group of nginx's workers read a password file that only root can read.
  description: >
    nginx answers 500 Internal Server Error where it should ask for a password, or shows the protected pages to nobody
    any more: its error log says open() "/etc/nginx/.htpasswd" failed (13: Permission denied). Root added or changed a
    user with a strict umask, and the workers of nginx may not read the file of passwords since. Lets the group of the
    workers, and nobody else, read that one file; nothing is restarted.
  tags: [nginx, "500", htpasswd, auth_basic, password, permissions, umask]
  impact: change
  idempotent: true
  proof: proven
  services: [nginx]
  aliases: [openresty, tengine, angie]
  not_when: [no such file or directory, is forbidden]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    events: [{ kind: health_check_failed, status: 500 }]
    logs:
      - "open\\(\\) \"/[^\"]*(passw|auth|users)[^\"]*\" failed .*permission denied"
  max_route: execute
  scope: service
  max_duration: 3m
  references:
    - https://nginx.org/en/docs/http/ngx_http_auth_basic_module.html#auth_basic_user_file

parameters:
  unit: { from: service.unit, default: nginx.service }
  settings: { default: /etc/nginx }
  configuration: { from: service.nginx_conf, default: /etc/nginx/nginx.conf }
  directive: { default: auth_basic_user_file }
  user: { default: nobody }
  apply: { default: none }
  log:
    type: text
    description: The error log.
    from: service.log_path
    default: /var/log/nginx/error.log
    pattern: "/[A-Za-z0-9_./@-]+"
  denied: { obsolete: true }

diagnose:
  - name: file_in_etc_is_denied
    type: command
    argv: [tail, --lines=20, --, "${params.log}"]
    expect_exit: [0, 1]
    expect: >-
      result.stdout.matches('open[(][)] "/etc/[^"]+" failed [(]13: Permission denied[)], client:')
  - name: uses_password_file
    type: command
    argv: [grep, -Rqs, --exclude-dir=*-available, "^[^#]*auth_basic_user_file", "${params.settings}"]
    expect_exit: [0, 1, 2]
    expect: "result.exit == 0 ? null : false"

pre_execution_checks:
  - name: nginx_asked_for_file
    type: command
    argv: [tail, --lines=20, --, "${params.log}"]
    expect: result.stdout.contains('open() "' + checks.file.items[0] + '" failed (13:')
    fail_action: escalate
  - name: workers_have_login_group
    type: condition
    condition: checks.configured.text.capture('(?m)^user +\\S+ +([\\w-]+)') in ['', checks.account.group]
    fail_action: escalate
