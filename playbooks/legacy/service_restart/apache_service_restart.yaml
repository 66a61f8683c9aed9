metadata:
  name: apache_service_restart
  version: "2.0.0"
  alias_of: service_restart
  remedy: other
  summary: Restart Apache after it crashed or stopped responding.
  description: >
    Apache httpd is gone or hangs: its health check gets "connection refused" or no answer in time,
    apache2.service or httpd.service has failed, a segmentation fault of the parent process is
    logged. The configuration passes its test. Restarts httpd and watches until pages are served.
  tags: [apache, httpd, restart, down, hang]
  proof: proven
  services: [apache, httpd, apache2]
  not_when:
    - Apache syntax error in configuration
    - MaxRequestWorkers reached
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: process.instances, direction: below }
      - { metric: apache_up, direction: below }
      - { metric: systemd.unit_active, direction: below }
    events:
      - { kind: unit_down }
      - { kind: health_check_failed, service: ["*apache*", "*httpd*"], cause: [refused, reset, timeout] }
      - { kind: unit_failed, unit: [apache2.service, httpd.service] }
    logs:
      - "AH00052: child pid [0-9<*>]+ exit signal"
      - "caught SIGTERM, shutting down"
  max_duration: 5m
  references:
    - https://httpd.apache.org/docs/2.4/stopping.html

parameters:
  causes: { default: [crashed, hung, stopped] }

pre_execution_checks:
  - use: service_is_product
    with: { names: "apache|httpd" }
