metadata:
  name: nginx_configuration_broken
  version: "1.0.1"
  description: >
    nginx serves with the configuration it read long ago, but the files on disk are wrong: "nginx
    configuration test failed", "unknown directive", "[emerg]" on a reload, a file that is included
    is missing. Nothing is broken for users yet; a restart or reload would take the site down. A
    person has to correct the files or roll the change back before nginx is touched.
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
  configuration:
    type: text
    description: The configuration file.
    from: service.nginx_conf
    default: /etc/nginx/nginx.conf
    pattern: "/[A-Za-z0-9_./@-]+"

diagnose:
  - name: configuration_test_fails
    type: command
    when: >-
      !incident.events.exists(e, e.message.matches('(?i)/(client_body|body|proxy|fastcgi|scgi|uwsgi|[a-z_]+_temp)/.*permission denied'))
    reason: The test gives nginx's temporary directories back to its workers, which is a repair and no look.
    argv: [nginx, -t, -q, -c, "${params.configuration}"]
    expect_exit: 1
    timeout: 3500ms
