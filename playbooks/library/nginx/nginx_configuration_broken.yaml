metadata:
  name: nginx_configuration_broken
  version: "2.0.0"
  alias_of: crash_loop_configuration
  replace_diagnose: true
  summary: Notify an operator that nginx's configuration on disk is invalid.
  description: >
    nginx serves with the configuration it read long ago, but the files on disk are wrong: "nginx configuration test
    failed", "unknown directive", "[emerg]" on a reload, a file that is included is missing. Nothing is broken for
    users yet; a restart or reload would take the site down. A person has to correct the files or roll the change back
    before nginx is touched.
  tags: [nginx, configuration, deploy, reload, emerg]
  impact: change
  idempotent: true
  services: [nginx]
  aliases: [openresty, tengine]
  signature:
    series:
      - { metric: check.state, direction: above }
    logs:
      - "configuration (file .*)?test (has )?failed"
      - "unknown directive"
      - "\\[emerg\\]"
      - "host not found in upstream"
  max_route: escalate
  references:
    - https://nginx.org/en/docs/control.html

parameters:
  unit: { from: service.unit, default: nginx.service }
  configuration:
    type: text
    description: The main configuration file.
    from: service.nginx_conf
    default: /etc/nginx/nginx.conf
    pattern: /[A-Za-z0-9_./@-]+

target:
  config_test: "${['nginx', '-t', '-q', '-c', params.configuration]}"

diagnose:
  - { use: config_is_rejected, measures: true }
