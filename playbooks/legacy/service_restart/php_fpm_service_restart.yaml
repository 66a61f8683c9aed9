metadata:
  name: php_fpm_service_restart
  version: "2.0.0"
  alias_of: service_restart
  remedy: other
  summary: Restart PHP-FPM after it crashed or stopped responding.
  description: >
    PHP-FPM is gone or hangs: the web server before it answers 502 or 504 and logs "connect() to
    unix:/run/php/php-fpm.sock failed (111: Connection refused)", its unit has failed, children end
    with "exited on signal 11 (SIGSEGV)" one after the other. Restarts PHP-FPM and watches until
    pages are served.
  tags: [php-fpm, restart, down, hang, segfault]
  proof: proven
  services: [php-fpm, php]
  not_when:
    - server reached max_children setting
    - failed to load configuration file
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: process.instances, direction: below }
      - { metric: phpfpm_up, direction: below }
      - { metric: systemd.unit_active, direction: below }
    events:
      - { kind: unit_failed, unit: "php*fpm.service" }
      - { kind: health_check_failed, service: "*php*", cause: [refused, no_socket, timeout] }
    logs:
      - "connect\\(\\) to unix:\\S*php\\S* failed"
      - "child [0-9<*>]+ exited on signal (11|7|6)"
  max_duration: 5m
  references:
    - https://www.php.net/manual/en/install.fpm.php

parameters:
  config_test: { from: "has(service.php_fpm_test) ? service.php_fpm_test : service.config_test", default: [] }

pre_execution_checks:
  - use: service_is_product
    with: { names: php }
